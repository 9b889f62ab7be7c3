import { MurmurError } from '../../core/errors.ts'
import type { AdapterChanges } from '../models/adapter-changes.ts'
import type { LoadBaseInit } from './load-base.ts'

/**
 * The LoRA adapters that one Python worker generates with. Each is padded with zeros to the highest rank and to the
 * layers of all, so that they can take turns.
 */
export class AdapterSet {
  /** The LoRA settings that the worker must be loaded with. B has been scaled already, so alpha equals the rank. */
  readonly lora: LoadBaseInit['lora']
  readonly #own: AdapterChanges | undefined
  readonly #named: ReadonlyMap<string, AdapterChanges>
  /** One adapter's change to each adapted matrix, from which only the sizes are read. */
  readonly #matrices: AdapterChanges

  /** @param own the adapter of requests that name none */
  constructor(own: AdapterChanges | undefined, named: ReadonlyMap<string, AdapterChanges> = new Map()) {
    const changes = [own ?? [], ...named.values()].flatMap(adapter => [...adapter])
    const rank = changes.reduce((highest, [, change]) => Math.max(highest, change.rank), 0)
    this.#own = own
    this.#named = named
    this.#matrices = new Map(changes)
    const layers = Array.from(this.#matrices.keys(), name => name.replace(/\.weight$/, ''))
    this.lora = rank > 0 ? { rank, alpha: rank, layers } : undefined
  }

  get hasSeveral(): boolean {
    return this.#named.size > 0 && this.lora !== undefined
  }

  /**
   * Returns an adapter as the worker's flat vector, or undefined if the set has no adapters.
   * @throws MurmurError `USAGE` for an unknown name
   */
  valuesOf(name: string | undefined): Float32Array | undefined {
    const adapter = name === undefined ? this.#own : this.#named.get(name)
    if (name !== undefined && !adapter)
      throw new MurmurError({ code: 'USAGE', message: `The model has no adapter ${name}`, details: { name } })
    if (!this.lora) return undefined
    const { rank } = this.lora
    const length = this.#matrices.values().reduce((sum, { inputs, outputs }) => sum + rank * (inputs + outputs), 0)
    const values = new Float32Array(length)
    let start = 0
    for (const [matrix, { inputs, outputs }] of this.#matrices) {
      const change = adapter?.get(matrix)
      if (change) values.set(change.a, start)
      start += rank * inputs
      if (change?.rank === rank) values.set(change.b, start)
      else if (change)
        for (let row = 0; row < outputs; row++)
          values.set(change.b.subarray(row * change.rank, (row + 1) * change.rank), start + row * rank)
      start += outputs * rank
    }
    return values
  }
}
