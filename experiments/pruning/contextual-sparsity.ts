/**
 * What skipping each token's least active feed-forward units costs in loss, and what it gains in decoding speed.
 * The decision: docs/internals/decisions/contextual-sparsity.md.
 *
 *     node experiments/pruning/contextual-sparsity.ts <loss|speed> <model> [--skip 0.25,0.5] [--passages 8]
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { networkOf } from '../../src/compute/decoder/network-of.ts'
import { withProbability } from '../../src/compute/generate/probabilities.ts'
import { median } from '../../src/core/math/median.ts'
import { openLanguageModel } from '../../src/run/model/open-language-model.ts'
import { timed } from '../inference/timed-passes.ts'
import { CONTEXT, openDecoder } from './contextual-sparsity/sparse-decoder.ts'
import { criteria, gathered, masked, narrowed, type Sparsifier } from './contextual-sparsity/sparse-weights.ts'
import { type Format, formats } from './contextual-sparsity/unit-rows.ts'

const WARM_UP = 4
const TURNS = 41

const {
  values,
  positionals: [mode, path],
} = parseArgs({
  allowPositionals: true,
  options: { skip: { type: 'string', default: '0.25,0.375,0.5' }, passages: { type: 'string', default: '8' } },
})
const shares = values.skip.split(',').map(Number)
const count = Number(values.passages)
assert(path && (mode === 'loss' || mode === 'speed'), 'Expected loss or speed, and a model')
assert(
  shares.every(share => share >= 0 && share <= 0.9),
  'Expected --skip from 0 to 0.9',
)
assert(count >= 2 && count <= 100, 'Expected --passages from 2 to 100')

const fetchShards = () => Promise.reject(new Error('Expected a model on this machine'))
const opened = await openLanguageModel(
  path,
  { fetchShards, audience: 'home' },
  console.warn,
  new AbortController().signal,
)
const network = networkOf(opened.settings, opened.model.vocabulary)
assert(
  network?.blocks[0]?.activation === 'swiglu' && network.blocks[0].feedForward[0].tensors.length === 2,
  'Expected a SwiGLU model with separate gate and up projections',
)
const model = { network, memory: opened.memory }
const passages = Array.from({ length: count }, (_, i) => {
  const chapter = new URL(`../../texts/moby-dick/chapter-${String(i + 1).padStart(3, '0')}.txt`, import.meta.url)
  return [...opened.tokenizer.encode(readFileSync(chapter, 'utf8'))].slice(0, CONTEXT + 1)
})

const mean = (list: readonly number[]): number => list.reduce((sum, x) => sum + x, 0) / list.length

/** Nats per token of each passage. */
async function losses(sparsifier?: Sparsifier): Promise<number[]> {
  await using decoder = await openDecoder(model, 'float32', sparsifier)
  const { vocabulary } = model.network
  const results: number[] = []
  for (const tokens of passages) {
    const logits = await decoder.run({ past: 0, tokens: tokens.slice(0, -1) })
    const row = (i: number) => logits.subarray(i * vocabulary, (i + 1) * vocabulary)
    results.push(mean(tokens.slice(1).map((token, i) => -withProbability(row(i), token).logProbability)))
  }
  return results
}

async function reportLoss(): Promise<void> {
  const dense = await losses()
  console.log(`Dense: ${mean(dense).toFixed(4)} nats. Increase ± standard error over passages:`)
  for (const skipped of shares) {
    for (const criterion of criteria) {
      const increases = (await losses(masked(model, criterion, skipped))).map((loss, i) => loss - dense[i]!)
      const increase = mean(increases)
      const error = Math.sqrt(mean(increases.map(x => (x - increase) ** 2)) / (count - 1))
      console.log(`  skip ${skipped}, ${criterion}: ${increase.toFixed(4)} ± ${error.toFixed(4)}`)
    }
  }
}

/** The decoders take turns at every token, so that other load affects all alike. */
async function reportSpeed(format: Format): Promise<void> {
  console.log(`Speed relative to dense ${format}, median (quartiles):`)
  await using dense = await openDecoder(model, format)
  for (const skipped of shares) {
    await using oracle = await openDecoder(narrowed(model, skipped), format)
    // One of the three matrices is read in full, to rank the units.
    await using gate = await openDecoder(narrowed(model, (2 / 3) * skipped), format)
    await using sparse = await openDecoder(model, format, gathered(model, format, skipped))
    const turns: number[][] = []
    for (const [past, token] of passages[0]!.slice(0, WARM_UP + TURNS).entries()) {
      const times: number[] = []
      for (const { run } of [dense, oracle, gate, sparse])
        times.push((await timed([{ past, tokens: [token] }], run)).ms)
      if (past >= WARM_UP) turns.push(times)
    }
    console.log(`  skip ${skipped}; a dense token takes ${median(turns.map(times => times[0]!)).toFixed(1)} ms`)
    for (const [i, name] of ['bound for oracle', 'bound for gate or up', 'gathered by gate'].entries()) {
      const ratios = turns.map(times => times[0]! / times[i + 1]!).sort((a, b) => a - b)
      const [low, middle, high] = [0.25, 0.5, 0.75].map(quantile => ratios[Math.floor(quantile * TURNS)]!.toFixed(2))
      console.log(`    ${name}: ${middle} (${low} to ${high})`)
    }
  }
}

if (mode === 'loss') await reportLoss()
else for (const format of formats) await reportSpeed(format)
