import { Decoder } from '../../compute/decoder/decoder.ts'
import { keyValueBytes, type Network } from '../../compute/decoder/network.ts'
import { networkOf } from '../../compute/decoder/network-of.ts'
import { openGenerator } from '../../compute/decoder/open-generator.ts'
import { asExample, type ScoredSequence, sequenceLoss } from '../../compute/decoder/sequence-loss.ts'
import { tokenTime } from '../../compute/decoder/token-time.ts'
import type { WeightFormat } from '../../compute/decoder/weight-format.ts'
import { calibrate } from '../../compute/generate/calibrate.ts'
import type { ConfidenceCurve } from '../../compute/generate/confidence.ts'
import { usage } from '../../core/errors.ts'
import { neededMemory } from '../../pretrained/blocks/needed-memory.ts'
import type { LanguageModel } from '../../pretrained/language-model.ts'
import type { Variant } from '../../pretrained/variants/family-file.ts'

interface MeasureConfidenceInit {
  weights: WeightFormat
  threads: number
  /** Tokens of texts that neither model learns from. */
  sequences: readonly Int32Array[]
}

/** The tokens of each prompt and its answer together, if the model's context has room for so many. */
const LONGEST = 96

/** The number of answers that are generated at a time. */
const TOGETHER = 8

/**
 * Calibrates a pruned model's confidence: it generates text, and the whole model checks each token. A server uses the
 * curve to decide when to escalate a request.
 * @throws MurmurError see `openGenerator`; the signal's reason
 */
export async function measureConfidence(
  smaller: LanguageModel,
  whole: LanguageModel,
  { sequences, ...init }: MeasureConfidenceInit,
  signal: AbortSignal,
): Promise<ConfidenceCurve> {
  const context = Math.min(LONGEST, smaller.model.context)
  const count = Math.floor(context / 3)
  const longest = Math.max(...sequences.map(tokens => tokens.length))
  // If all examples are shorter than a prompt, they are halved, because nothing follows a whole one.
  const length = longest < context - count ? Math.ceil(longest / 2) : context - count
  const prompts = sequences.flatMap(tokens =>
    Array.from({ length: Math.floor(tokens.length / length) }, (_, i) => [
      ...tokens.subarray(i * length, (i + 1) * length),
    ]),
  )
  const room = { ...init, sequences: TOGETHER, context, signal }
  await using opened = new AsyncDisposableStack()
  const open = async (model: LanguageModel) => {
    const generator = await openGenerator(model, room)
    opened.defer(() => generator.close())
    return generator
  }
  return await calibrate(await open(smaller), await open(whole), { prompts, count, ends: smaller.ends }, signal)
}

interface MeasureInit {
  weights: WeightFormat
  threads: number
  sequences: readonly ScoredSequence[]
  /** Reports progress. @param done the share of the measurement that is done, from 0 to 1 */
  onProgress(done: number): void
}

type Measured = Pick<Variant, 'parameters' | 'memory' | 'loss' | 'tokensPerSecond'>

/**
 * Measures a model's loss, speed and memory as `murmur generate` would run it.
 * @throws MurmurError see `requireNetwork`; the signal's reason
 */
export async function measureVariant(
  { settings, model, memory }: LanguageModel,
  { weights, threads, sequences, onProgress }: MeasureInit,
  signal: AbortSignal,
): Promise<Measured> {
  const network = requireNetwork({ settings, model })
  const context = Math.min(model.context, Math.max(...sequences.map(each => asExample(each).tokens.length)))
  const decoder = await Decoder.open({ network, memory, weights, threads, context })
  try {
    const loss = await sequenceLoss(decoder, sequences, signal, onProgress)
    const tokensPerSecond = 1000 / (await tokenTime(decoder, signal))
    const needed = neededMemory(network, weights, { blocks: network.blocks, hasEnds: true })
    return {
      parameters: memory.layout.length,
      memory: { model: Math.ceil(needed), token: keyValueBytes(network) },
      loss,
      tokensPerSecond,
    }
  } finally {
    await decoder.close()
  }
}

/** Returns the decoder's description of a model. @throws MurmurError `USAGE` for a model that cannot use a KV cache */
export function requireNetwork({ settings, model }: Pick<LanguageModel, 'settings' | 'model'>): Network {
  const network = networkOf(settings, model.vocabulary)
  if (network) return network
  throw usage('Expected a gpt or llama whose head size is a multiple of 8, or of 16 for a llama')
}
