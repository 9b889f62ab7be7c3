import { abortable } from '../../core/time/deadline.ts'
import { Generation, type GenerationLimits, Review } from '../generate/generation.ts'
import type {
  GeneratedToken,
  GenerationInit,
  GreedyBatch,
  ReviewedToken,
  ReviewRequest,
  TokenGenerator,
} from '../generate/token-generator.ts'
import type { AdapterSet } from './adapter-set.ts'
import type { LoadedBase } from './load-base.ts'
import type { PythonWorker } from './python-worker.ts'

/** The tokens of a batch of answers on a GPU, whose KV cache takes 9 GB at 8B. The worker halves what does not fit. */
const GREEDY_TOKENS = 2 ** 16

/**
 * Generates with PyTorch. It gets logits from a Python worker and samples here, so that penalties and constraints work
 * as on any backend.
 */
export class PytorchGenerator implements TokenGenerator {
  readonly context: number
  /** See `LoadedBase`. */
  readonly weights: string
  readonly greedyTokens: number | undefined
  readonly #worker: PythonWorker
  readonly #limits: GenerationLimits & { sequences: number }
  readonly #adapters: AdapterSet
  /** The names of the adapters whose values the worker has received. */
  readonly #sent = new Set<string | undefined>()

  constructor(
    { worker, weights, isAccelerated }: LoadedBase,
    adapters: AdapterSet,
    limits: GenerationLimits & { sequences: number },
  ) {
    this.context = limits.context
    this.weights = weights
    this.greedyTokens = isAccelerated ? GREEDY_TOKENS : undefined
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
    return (await this.reviewBatch([{ tokens, first }], signal, adapter))[0]!
  }

  async reviewBatch(all: readonly ReviewRequest[], signal: AbortSignal, adapter?: string): Promise<ReviewedToken[][]> {
    const requests = all.filter(({ tokens, first }) => !new Review(tokens, first, this.#limits).isComplete)
    if (requests.length === 0) return all.map(() => [])
    const values = await this.#request('review', { requests, symbols: this.#limits.symbols }, signal, adapter)
    let at = 0
    const next = (): ReviewedToken => ({ best: values[at++]!, logProbability: values[at++]!, margin: values[at++]! })
    return all.map(({ tokens, first }) => tokens.slice(first).map(next))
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
