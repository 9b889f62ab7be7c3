import type { ParameterLayout } from '../../../core/model/layout.ts'
import { expertLayout, expertName, isExpert } from '../../../core/model/shard-layout.ts'
import type { Clock } from '../../../core/time/clock.ts'
import type { Membership } from '../../../network/membership/membership.ts'
import type { Transport } from '../../../network/transport.ts'
import { fetchShardVector } from '../../transfer/fetch-shard-vector.ts'

interface ExpertHostingComponents {
  transport: Transport
  clock: Clock
  membership: Membership
  run: string
  /** The model's layout, whose `shards` are those that this peer hosts. */
  layout: ParameterLayout
}

/** Tells which sequence-routed experts have hosts, and gives a newly hosted expert its first values. */
export class ExpertHosting {
  readonly #c: ExpertHostingComponents
  readonly #all: readonly string[]
  readonly #own: readonly string[]

  /** @param experts the number of experts in the model */
  constructor(components: ExpertHostingComponents, experts: number) {
    const { layout } = components
    this.#c = components
    this.#all = Array.from({ length: experts }, (_, index) => expertName(index))
    this.#own = layout.shards.map(({ name }) => name).filter(isExpert)
  }

  /** Returns the experts that neither this peer nor any live one hosts. */
  orphans(): string[] {
    return this.#all.filter(name => !this.#own.includes(name) && this.#c.membership.hosts(name).length === 0)
  }

  /** Returns the experts that this peer alone hosts. */
  unshared(): string[] {
    return this.#own.filter(name => this.#c.membership.hosts(name).length === 0)
  }

  /**
   * Gives the named experts the values of another one, which fit the trunk (the shared layers) better than initial
   * values do. Initial values stay only in a new run, where all experts are alike, and after a reset.
   * @param into the whole vector, which is unchanged where there is nothing to fetch
   */
  async begin(names: readonly string[], into: Float32Array, signal: AbortSignal): Promise<void> {
    const { membership, layout } = this.#c
    if (names.length === 0) return
    for (const other of this.#all.filter(expert => !names.includes(expert) && membership.hosts(expert).length > 0)) {
      // If this expert cannot be fetched, the next one is tried.
      const fetched = await fetchShardVector(
        this.#c,
        expertLayout(layout, other),
        membership.hosts(other),
        signal,
      ).catch(() => signal.throwIfAborted())
      if (!fetched) continue
      for (const { name, offset } of layout.shards) if (names.includes(name)) into.set(fetched.parameters, offset)
      return
    }
  }
}
