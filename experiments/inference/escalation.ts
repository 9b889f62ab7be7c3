/**
 * Claim: a small model that hands over at most 20% of its answers recovers at least 80% of what a larger model is better at, where four of five
 * requests are about what the small one learned from. Where all are, it does not: see the log.
 *
 * The measure was declared before the first result; `--others` and the rule for them came after it. A request is a passage of at least 32 tokens, and
 * asks for the next 1, 4 or 16 tokens of the text. Its quality is the share of them that are right, each after the true ones before it. The service's own
 * rule (`Sureness`) decides, request after request: the larger model answers from the start, from the first token that is too uncertain, or not at all. Its
 * curve comes from every other window of `--text`, the results from those between, and from `--others`, which one request in five is about
 * (`--others-share`). The small model must have seen none of these texts. `recovered` is the part of the gap between small and larger; its interval (95%)
 * resamples windows. `random` hands over as many requests without looking, `oracle` those that gain most. `likely` and `agreed` are the same with other
 * qualities: the log-probability of the true tokens, and the share of tokens that are the larger model's choice.
 *
 *   npx node experiments/inference/escalation.ts --small family/small.gguf --larger family/whole.gguf [--text texts/moby-dick] [--others <path> ...] [--windows 100] [--threads 1]
 */
import { parseArgs } from 'node:util'
import { Corpus } from '../../src/compute/data/documents/corpus.ts'
import { strangeness } from '../../src/compute/data/documents/text-kind.ts'
import { findDocuments } from '../../src/compute/data/paths/find-documents.ts'
import type { Tokenizer } from '../../src/compute/data/tokenizers/tokenizer.ts'
import { openGenerator } from '../../src/compute/decoder/open-generator.ts'
import { curveOf, type Judged } from '../../src/compute/generate/calibrate.ts'
import type { ReviewedToken } from '../../src/compute/generate/token-generator.ts'
import { random } from '../../src/core/math/random.ts'
import { openForeignModel } from '../../src/pretrained/foreign-model.ts'
import { readTextKind } from '../../src/pretrained/variants/text-kind-file.ts'
import { type Strangeness, Sureness } from '../../src/serve/escalation/sureness.ts'

const { values: options } = parseArgs({
  options: {
    small: { type: 'string', default: '' },
    larger: { type: 'string', default: '' },
    text: { type: 'string', default: 'texts/moby-dick' },
    others: { type: 'string', multiple: true, default: [] },
    'others-share': { type: 'string', default: '0.2' },
    windows: { type: 'string', default: '100' },
    threads: { type: 'string', default: '1' },
  },
})
const LONGEST_WINDOW = 256
const PASSAGE = 32
const LENGTHS = [1, 4, 16]
const SHARES = [0.05, 0.1, 0.2, 0.3, 0.5]
const SAMPLES = 1000
const { signal } = new AbortController()

/** What both models make of a token of a text, and of each other. */
interface Token extends Judged {
  small: Guess
  larger: Guess
}

interface Guess {
  isRight: boolean
  logProbability: number
}

interface Window {
  tokens: readonly number[]
  /** Those behind the first passage. */
  judged: Token[]
}

interface Request {
  window: Window
  prompt: string
  answer: Token[]
}

/** The quality that each model, and both together, give a request. */
interface Outcome {
  window: Window
  small: number
  larger: number
  escalated: number
  isEscalated: boolean
}

type Quality = (token: Token) => { small: number; larger: number }

const qualities: Record<string, Quality> = {
  right: ({ small, larger }) => ({ small: Number(small.isRight), larger: Number(larger.isRight) }),
  likely: ({ small, larger }) => ({ small: small.logProbability, larger: larger.logProbability }),
  agreed: ({ isAgreed }) => ({ small: Number(isAgreed), larger: 1 }),
}

function windowsOf(path: string, tokenizer: Tokenizer, length: number): number[][] {
  const corpus = new Corpus(findDocuments([path], process.cwd()))
  const count = Number(options.windows)
  const span = Math.floor(corpus.bytes / count)
  const bytes = new Uint8Array(Math.min(span, 8 * length))
  const windows = Array.from({ length: count }, (_, i) => {
    corpus.read(i * span, bytes)
    const text = new TextDecoder().decode(bytes).replaceAll(/^\ufffd+|\ufffd+$/g, '') // characters that were cut
    return [...tokenizer.encode(text)].slice(0, length)
  })
  corpus.close()
  return windows
}

/** What a model makes of all windows of each text. */
async function review(path: string) {
  const model = await openForeignModel(path)
  if (!model) throw new Error(`Expected a GGUF file or a folder of transformers, got ${path}`)
  const context = Math.min(LONGEST_WINDOW, model.model.context)
  const generator = await openGenerator(model, { context, threads: Number(options.threads) })
  const texts = []
  for (const text of [options.text, ...options.others]) {
    const windows = []
    for (const tokens of windowsOf(text, model.tokenizer, context)) {
      windows.push({ tokens, reviewed: await generator.review(tokens, 1, signal) })
    }
    texts.push(windows)
  }
  await generator.close()
  return { tokenizer: model.tokenizer, texts }
}

/** The windows of each text, as both models see them. */
async function measure(): Promise<{ tokenizer: Tokenizer; texts: Window[][] }> {
  const small = await review(options.small)
  const larger = await review(options.larger)
  const texts = small.texts.map((windows, text) =>
    windows.map(({ tokens, reviewed }, i) => ({
      tokens,
      judged: tokens.slice(PASSAGE).map((token, j) => {
        const [own, other] = [reviewed[j + PASSAGE - 1]!, larger.texts[text]![i]!.reviewed[j + PASSAGE - 1]!]
        const isAgreed = own.best === other.best
        const guess = ({ best, logProbability }: ReviewedToken) => ({ isRight: best === token, logProbability })
        return { margin: own.margin, isAgreed, small: guess(own), larger: guess(other) }
      }),
    })),
  )
  return { tokenizer: small.tokenizer, texts }
}

const mean = (values: readonly number[]) => values.reduce((sum, value) => sum + value, 0) / values.length

const requestsIn = (windows: readonly Window[], length: number): Request[] =>
  windows.flatMap(window =>
    Array.from({ length: Math.floor(window.judged.length / length) }, (_, i) => ({
      window,
      prompt: tokenizer.decode(window.tokens.slice(0, PASSAGE + i * length)),
      answer: window.judged.slice(i * length, (i + 1) * length),
    })),
  )

/** The requests about what the small model learned from, and others among them, in random order. */
function mixed(own: readonly Request[], others: readonly Request[]): Request[] {
  const stream = random('requests')
  const share = Number(options['others-share'])
  const count = others.length > 0 ? Math.round((share / (1 - share)) * own.length) : 0
  const strange = Array.from({ length: count }, () => others[stream.integer(others.length)]!)
  return [...own, ...strange]
    .map(request => ({ request, place: stream.next() }))
    .toSorted((a, b) => a.place - b.place)
    .map(({ request }) => request)
}

/** Answers a request as the service would. */
function outcomeOf({ window, prompt, answer }: Request, quality: Quality, sureness: Sureness): Outcome {
  const each = answer.map(quality)
  const isUnsure = ({ margin }: Token) =>
    !sureness.isEnoughFor({ token: 0, logProbability: 0, alternatives: [], margin })
  const at = sureness.isStrange(prompt) ? 0 : answer.findIndex(isUnsure)
  const from = at < 0 ? answer.length : at
  sureness.learn(at >= 0)
  return {
    window,
    small: mean(each.map(({ small }) => small)),
    larger: mean(each.map(({ larger }) => larger)),
    escalated: mean(each.map(({ small, larger }, i) => (i < from ? small : larger))),
    isEscalated: at >= 0,
  }
}

function recovered(outcomes: readonly Outcome[]): number {
  const [small, larger, escalated] = (['small', 'larger', 'escalated'] as const).map(key =>
    mean(outcomes.map(outcome => outcome[key])),
  )
  return (escalated! - small!) / (larger! - small!)
}

function interval(outcomes: readonly Outcome[]): [number, number] {
  const stream = random('escalation')
  const windows = [...Map.groupBy(outcomes, ({ window }) => window).values()]
  const samples = Array.from({ length: SAMPLES }, () =>
    recovered(windows.flatMap(() => windows[stream.integer(windows.length)]!)),
  ).toSorted((a, b) => a - b)
  return [samples[Math.floor(0.025 * SAMPLES)]!, samples[Math.floor(0.975 * SAMPLES)]!]
}

/** The part of the gap that the best choice of as many requests recovers. */
function oracle(outcomes: readonly Outcome[], share: number): number {
  const gains = outcomes.map(({ small, larger }) => larger - small).toSorted((a, b) => b - a)
  const chosen = gains.slice(0, Math.round(share * gains.length))
  return chosen.reduce((sum, gain) => sum + gain, 0) / gains.reduce((sum, gain) => sum + gain, 0)
}

const round = (value: number) => Math.round(value * 1000) / 1000

const { tokenizer, texts } = await measure()
const [own, ...others] = texts
const [known, held] = [0, 1].map(half => own!.filter((_, i) => i % 2 === half))
const kind = await readTextKind(options.small)
const strange: Strangeness | undefined = kind && (prompt => strangeness(prompt, kind))
for (const length of LENGTHS) {
  const curve = curveOf(requestsIn(known!, length).map(({ answer }) => answer))
  const requests = mixed(requestsIn(held!, length), requestsIn(others.flat(), length))
  for (const [quality, measured] of Object.entries(qualities)) {
    for (const limit of SHARES) {
      const sureness = new Sureness(curve, limit, strange)
      const outcomes = requests.map(request => outcomeOf(request, measured, sureness))
      const share = mean(outcomes.map(({ isEscalated }) => Number(isEscalated)))
      const [small, larger, both] = (['small', 'larger', 'escalated'] as const).map(key =>
        round(mean(outcomes.map(outcome => outcome[key]))),
      )
      const result = { quality, tokens: length, requests: requests.length, share: round(share), small, larger, both }
      const parts = { recovered: round(recovered(outcomes)), interval: interval(outcomes).map(round) }
      console.log(JSON.stringify({ ...result, ...parts, random: round(share), oracle: round(oracle(outcomes, share)) }))
    }
  }
}
