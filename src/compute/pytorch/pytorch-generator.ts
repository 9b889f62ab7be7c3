import { abortable } from '../../core/time/deadline.ts'
import { Generation, type GenerationLimits, Review } from '../generate/generation.ts'
import type {
  GeneratedToken,
  GenerationInit,
  GreedyBatch,
  ReviewedToken,
  TokenGenerator,
} from '../generate/token-generator.ts'
import type { AdapterSet } from './adapter-set.ts'
import type { LoadedBase } from './load-base.ts'
import type { PythonWorker } from './python-worker.ts'

/**
 * Generates with PyTorch. It gets logits from a Python worker and samples here, so that penalties and constraints work
 * as on any backend.
 */
export class PytorchGenerator implements TokenGenerator {
  readonly context: number
  /** See `LoadedBase`. */
  readonly weights: string
  readonly #worker: PythonWorker
  readonly #limits: GenerationLimits & { sequences: number }
  readonly #adapters: AdapterSet
  /** The names of the adapters whose values the worker has received. */
  readonly #sent = new Set<string | undefined>()

  constructor({ worker, weights }: LoadedBase, adapters: AdapterSet, limits: GenerationLimits & { sequences: number }) {
    this.context = limits.context
    this.weights = weights
    this.#worker = worker
    this.#adapters = adapters
    this.#limits = limits
  }

  get isOpen(): boolean {
    return this.#worker.isOpen
  }

  async *generate(init: GenerationInit, signal: AbortSignal): AsyncGenerator<GeneratedToken> {
    const generation = new Generation(init, this.#limits)
    const fields = { tokens: generation.tokens, sequences: this.#limits.sequences }
    while (!generation.isComplete) {
      const next = generation.read(await this.#request('next_logits', fields, signal, init.adapter))
      if (!next) return
      yield next
    }
  }

  async greedy({ requests, ends }: GreedyBatch, signal: AbortSignal): Promise<number[][]> {
    const values = await this.#request('greedy', { requests, ends, symbols: this.#limits.symbols }, signal)
    const width = values.length / requests.length
    return requests.map(({ count }, row) => {
      const tokens = [...values.subarray(row * width, row * width + Math.min(width, count))]
      const end = tokens.findIndex(token => ends.includes(token))
      return end < 0 ? tokens : tokens.slice(0, end)
    })
  }

  async review(
    tokens: readonly number[],
    first: number,
    signal: AbortSignal,
    adapter?: string,
  ): Promise<ReviewedToken[]> {
    if (new Review(tokens, first, this.#limits).isComplete) return []
    const values = await this.#request('review', { tokens, first, symbols: this.#limits.symbols }, signal, adapter)
    return tokens
      .slice(first)
      .map((_, i) => ({ best: values[3 * i]!, logProbability: values[3 * i + 1]!, margin: values[3 * i + 2]! }))
  }

  forget(): void {
    this.#sent.clear()
  }

  async close(): Promise<void> {
    await this.#worker.close()
  }

  async #request(task: string, given: object, signal: AbortSignal, adapter?: string): Promise<Float32Array> {
    signal.throwIfAborted()
    const values = this.#sent.has(adapter) ? undefined : this.#adapters.valuesOf(adapter)
    this.#sent.add(adapter)
    const fields = this.#adapters.hasSeveral ? { ...given, adapter: adapter ?? '' } : given
    // The adapter must arrive even if the request that carries it is cancelled.
    return (await abortable(this.#worker.request(task, fields, values ? { values } : { signal }), signal)).values
  }
}
