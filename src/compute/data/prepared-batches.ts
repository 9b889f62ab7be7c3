import type { RandomState } from '../../core/math/random.ts'
import type { Batch } from '../engine/engine.ts'
import type { BatchSource } from './batches.ts'

/** Can draw the next batch while a device computes the present one. Batches and positions are those of its source. */
export class PreparedBatches implements BatchSource {
  readonly #source: BatchSource
  #current: Batch | undefined
  #ahead: { position: RandomState; batch(): Batch } | undefined

  constructor(source: BatchSource) {
    this.#source = source
  }

  /** Draws the next batch, unless that is done. A failure is thrown only by `next`, where it would have occurred. */
  prepare(): void {
    if (this.#ahead) return
    const position = this.#source.save()
    // The source reuses its arrays, but the present batch may still be read.
    if (this.#current) Object.assign(this.#current, copyOf(this.#current))
    try {
      const batch = this.#source.next()
      this.#ahead = { position, batch: () => batch }
    } catch (error) {
      const batch = (): never => {
        throw error
      }
      this.#ahead = { position, batch }
    }
  }

  next(): Batch {
    const ahead = this.#ahead
    this.#ahead = undefined
    this.#current = { ...(ahead?.batch() ?? this.#source.next()) }
    return this.#current
  }

  save(): RandomState {
    return this.#ahead?.position ?? this.#source.save()
  }

  restore(state: RandomState): void {
    this.#ahead = undefined
    this.#source.restore(state)
  }

  close(): void {
    this.#source.close()
  }
}

const copyOf = (batch: Batch): Batch =>
  Object.fromEntries(Object.entries(batch).map(([name, values]) => [name, values.slice()]))
