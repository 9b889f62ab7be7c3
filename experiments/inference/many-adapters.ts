/**
 * What adapters cost a server: memory for many, time for a token, and for giving a conversation another one.
 *
 *     node --expose-gc experiments/inference/many-adapters.ts <model> [--count 20] [--rank 8]
 */
import { parseArgs } from 'node:util'
import { Decoder } from '../../src/compute/decoder/decoder.ts'
import { networkOf } from '../../src/compute/decoder/network-of.ts'
import { adaptedLayers } from '../../src/compute/models/adapter.ts'
import { type AdapterChanges, adapterChanges } from '../../src/compute/models/adapter-changes.ts'
import { median } from '../../src/core/math/median.ts'
import { random } from '../../src/core/math/random.ts'
import { openLanguageModel } from '../../src/run/model/open-language-model.ts'

const TURNS = 25

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { count: { type: 'string', default: '20' }, rank: { type: 'string', default: '8' } },
})
const [count, rank] = [Number(values.count), Number(values.rank)]
const fetchShards = () => Promise.reject(new Error('Expected a model on this machine'))
const opened = await openLanguageModel(
  positionals[0]!,
  { fetchShards, audience: 'home' },
  console.warn,
  new AbortController().signal,
)
const { settings, model, memory } = opened
const init = { network: networkOf(settings, model.vocabulary)!, memory, weights: 'int8', context: 512 } as const

function randomAdapter(seed: number): AdapterChanges {
  const stream = random(`adapter ${seed}`)
  const noise = (length: number) => new Float32Array(length).fill(0.01 * stream.normal())
  const layers = adaptedLayers(model, [])
  const own = layers.flatMap(({ a, b, inputs, outputs }) => [
    [a, noise(rank * inputs)] as const,
    [b, noise(rank * outputs)] as const,
  ])
  return adapterChanges(model, { rank, alpha: 16, targets: [], context: 8 }, new Map(own))
}

function megabytes(): number {
  globalThis.gc?.()
  return process.memoryUsage().arrayBuffers / 1e6
}

const before = megabytes()
const adapters = new Map(Array.from({ length: count }, (_, i) => [`${i}`, randomAdapter(i)]))
console.log(`${count} adapters of rank ${rank}: ${(megabytes() - before).toFixed(0)} MB`)

const [plain, adapted] = [await Decoder.open(init), await Decoder.open({ ...init, adapters })]
const changes = Array.from({ length: TURNS }, (_, i) => {
  const start = performance.now()
  adapted.adapt(0, `${i % count}`)
  return performance.now() - start
})
console.log(`another adapter for a conversation: ${median(changes).toFixed(0)} ms`)

/** Milliseconds of processor time for four tokens behind 100 others. */
async function tokensMs(decoder: Decoder): Promise<number> {
  const start = process.cpuUsage()
  for (let i = 0; i < 4; i++) await decoder.run({ first: 0, lengths: [100], tokens: Int32Array.of(5) })
  return process.cpuUsage(start).user / 1000
}
const ratios: number[] = []
for (let turn = 0; turn < TURNS; turn++) {
  const early = await tokensMs(turn % 2 === 0 ? plain : adapted)
  const late = await tokensMs(turn % 2 === 0 ? adapted : plain)
  ratios.push(turn % 2 === 0 ? late / early : early / late)
}
console.log(`time for a token: ${median(ratios).toFixed(2)} times that without adapters`)
await Promise.all([plain.close(), adapted.close()])
