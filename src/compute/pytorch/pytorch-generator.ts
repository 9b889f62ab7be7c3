import { abortable } from '../../core/abortable.ts'
import { Generation, type GenerationLimits } from '../generate/generation.ts'
import { Review } from '../generate/review.ts'
import type { GeneratedToken, GenerationInit, ReviewedToken, TokenGenerator } from '../generate/token-generator.ts'
import type { AdapterChanges } from '../models/adapter-changes.ts'
import type { LoadedBase } from './load-base.ts'
import type { PythonWorker } from './python-worker.ts'

/** Gets logits from a worker and samples here, so that penalties and constraints work as on any backend. */
export class PytorchGenerator implements TokenGenerator {
  readonly context: number
  /** See `LoadedBase`. */
  readonly weights: string
  readonly #worker: PythonWorker
  readonly #limits: GenerationLimits & { sequences: number }
  readonly #lora: AdapterChanges | undefined
  #isSent = false

  constructor(
    { worker, weights }: LoadedBase,
    lora: AdapterChanges | undefined,
    limits: GenerationLimits & { sequences: number },
  ) {
    this.context = limits.context
    this.weights = weights
    this.#worker = worker
    this.#lora = lora
    this.#limits = limits
  }

  get isOpen(): boolean {
    return this.#worker.isOpen
  }

  async *generate(init: GenerationInit, signal: AbortSignal): AsyncGenerator<GeneratedToken> {
    const generation = new Generation(init, this.#limits)
    const fields = { tokens: generation.tokens, sequences: this.#limits.sequences }
    while (!generation.isComplete) {
      const next = generation.read(await this.#request('next_logits', fields, signal))
      if (!next) return
      yield next
    }
  }

  get greedy(): TokenGenerator['greedy'] {
    if (this.#worker.revision < 3) return undefined
    return async ({ requests, ends }, signal) => {
      const values = await this.#request('greedy', { requests, ends, symbols: this.#limits.symbols }, signal)
      const width = values.length / requests.length
      return requests.map(({ count }, row) => {
        const tokens = [...values.subarray(row * width, row * width + Math.min(width, count))]
        const end = tokens.findIndex(token => ends.includes(token))
        return end < 0 ? tokens : tokens.slice(0, end)
      })
    }
  }

  async review(tokens: readonly number[], first: number, signal: AbortSignal): Promise<ReviewedToken[]> {
    if (new Review(tokens, first, this.#limits).isComplete) return []
    const values = await this.#request('review', { tokens, first, symbols: this.#limits.symbols }, signal)
    return tokens
      .slice(first)
      .map((_, i) => ({ best: values[3 * i]!, logProbability: values[3 * i + 1]!, margin: values[3 * i + 2]! }))
  }

  forget(): void {
    this.#isSent = false
  }

  async close(): Promise<void> {
    await this.#worker.close()
  }

  async #request(task: string, fields: object, signal: AbortSignal): Promise<Float32Array> {
    signal.throwIfAborted()
    const values = this.#isSent ? undefined : this.#lora && flatten(this.#lora)
    this.#isSent = true
    // The adapter must arrive even if the request that carries it is cancelled.
    return (await abortable(this.#worker.request(task, fields, values ? { values } : { signal }), signal)).values
  }
}

function flatten(lora: AdapterChanges): Float32Array {
  const tensors = [...lora.values()].flatMap(({ a, b }) => [a, b])
  const values = new Float32Array(tensors.reduce((sum, { length }) => sum + length, 0))
  let offset = 0
  for (const tensor of tensors) {
    values.set(tensor, offset)
    offset += tensor.length
  }
  return values
}
