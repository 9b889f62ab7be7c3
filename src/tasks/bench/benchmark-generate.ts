import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import { CachedGenerator } from '../../compute/decoder/cached-generator.ts'
import { Decoder } from '../../compute/decoder/decoder.ts'
import { bytesPerToken, type Network } from '../../compute/decoder/network.ts'
import { networkOf } from '../../compute/decoder/network-of.ts'
import type { WeightFormat } from '../../compute/decoder/weight-format.ts'
import { createModel } from '../../compute/models/registry.ts'
import { collectGarbage } from '../../core/machine/collect-garbage.ts'
import { median } from '../../core/math/median.ts'
import { random } from '../../core/math/random.ts'
import { layoutParameters } from '../../core/model/layout.ts'
import { sharedFloats } from '../../core/vectors/parameters.ts'
import { generatePresets } from './generate-presets.ts'

/** The bytes that each thread reads, which is more than the processor's caches hold. */
const BYTES = 256 * 2 ** 20

/** Measures how many bytes a second some threads can read from memory together. */
class MemoryBandwidth {
  readonly #readers: readonly Worker[]

  constructor(threads: number) {
    const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js'
    const reader = new URL(`./memory-reader.${extension}`, import.meta.url)
    this.#readers = Array.from({ length: threads }, () => new Worker(reader, { workerData: BYTES }))
  }

  /**
   * Has every thread read its memory once, and returns the bytes per second. The first call includes the threads'
   * start.
   */
  async measure(): Promise<number> {
    const start = performance.now()
    await Promise.all(
      this.#readers.map(async reader => {
        reader.postMessage(null)
        await once(reader, 'message')
      }),
    )
    return (this.#readers.length * BYTES) / ((performance.now() - start) / 1000)
  }

  async close(): Promise<void> {
    await Promise.all(this.#readers.map(reader => reader.terminate()))
  }
}

export interface GenerateBenchmarkInit {
  preset: keyof typeof generatePresets
  weights: WeightFormat
  threads: number
}

export interface GenerateBenchmark extends GenerateBenchmarkInit {
  tokensPerSecond: number
  /** The speed that would be reached if reading the weights and the KV cache from memory took all the time. */
  limitTokensPerSecond: number
  /** The median ratio of the speed to that limit, over repetitions that measure both. */
  fraction: number
  prefillTokensPerSecond: number
  /** The milliseconds until the first token, after a prompt of 128 tokens. */
  firstTokenMs: number
  /** Growth of this process's resident memory. */
  memoryBytes: number
}

const PROMPT = 128
/** The number of repetitions. The first one is not counted. */
const REPETITIONS = 13
const TOKENS_PER_REPETITION = 8

/** Measures generation and the memory's bandwidth in turns, so that other load on the machine affects both. */
export async function benchmarkGenerate(init: GenerateBenchmarkInit, signal: AbortSignal): Promise<GenerateBenchmark> {
  const { preset, weights, threads } = init
  const { settings, vocabulary } = generatePresets[preset]
  const before = residentBytes()
  const network = networkOf(settings, vocabulary)!
  const generator = await openGenerator(network, init)
  await using resources = new AsyncDisposableStack()
  resources.defer(() => generator.close())
  const firstTokenMs = await timeFirst(generator, signal)
  const memoryBytes = residentBytes() - before
  const bandwidth = new MemoryBandwidth(threads)
  resources.defer(() => bandwidth.close())
  await bandwidth.measure()
  const repetitions: { speed: number; limit: number }[] = []
  const sequence = prompt(0)
  for (let repetition = 0; repetition < REPETITIONS; repetition++) {
    const start = performance.now()
    const next = { prompt: [...sequence], count: TOKENS_PER_REPETITION, seed: repetition }
    for await (const { token } of generator.generate(next, signal)) sequence.push(token)
    if (repetition === 0) continue // the first repetition also computes the prompt
    const speed = (1000 * TOKENS_PER_REPETITION) / (performance.now() - start)
    const length = sequence.length - TOKENS_PER_REPETITION / 2
    repetitions.push({ speed, limit: (await bandwidth.measure()) / bytesPerToken(network, weights, length) })
  }
  return {
    ...init,
    tokensPerSecond: median(repetitions.map(({ speed }) => speed)),
    limitTokensPerSecond: median(repetitions.map(({ limit }) => limit)),
    fraction: median(repetitions.map(({ speed, limit }) => speed / limit)),
    prefillTokensPerSecond: (1000 * PROMPT) / firstTokenMs,
    firstTokenMs,
    memoryBytes,
  }
}

/**
 * Returns the resident memory after collecting garbage, such as the float parameters that were quantized to integers.
 */
function residentBytes(): number {
  collectGarbage()
  return process.memoryUsage.rss()
}

/** Returns the median milliseconds until the first token, over different prompts. */
async function timeFirst(generator: CachedGenerator, signal: AbortSignal): Promise<number> {
  const times: number[] = []
  for (let i = 1; i < 5; i++) {
    const start = performance.now()
    for await (const _ of generator.generate({ prompt: prompt(i), count: 1, seed: 0 }, signal));
    times.push(performance.now() - start)
  }
  return median(times)
}

const prompt = (seed: number) => Array.from({ length: PROMPT }, (_, i) => (37 * i + seed) % 500)

/** Opens a generator with random weights. It is a function of its own, so that nothing retains the float parameters. */
async function openGenerator(network: Network, init: GenerateBenchmarkInit): Promise<CachedGenerator> {
  const { weights, threads } = init
  return new CachedGenerator(
    await Decoder.open({ network, memory: await randomParameters(init), weights, threads }),
    network.vocabulary,
  )
}

async function randomParameters({ preset }: GenerateBenchmarkInit) {
  const { settings, vocabulary } = generatePresets[preset]
  const model = await createModel(settings)({ data: { kind: 'text', vocabulary }, seed: 0, file: '' })
  const layout = layoutParameters(model.parameters)
  const parameters = sharedFloats(layout.length)
  const stream = random('weights')
  const noise = Float32Array.from({ length: 4099 }, () => 0.02 * stream.normal()) // repeated: drawing more takes long
  for (let i = 0; i < parameters.length; i += noise.length) parameters.set(noise.subarray(0, parameters.length - i), i)
  return { layout, parameters }
}
