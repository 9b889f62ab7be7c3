import type { Clock } from '../../../core/clock.ts'
import { expertLayout, expertName, isExpert } from '../../../core/expert-layout.ts'
import type { ParameterLayout } from '../../../core/layout.ts'
import type { Membership } from '../../../network/membership/membership.ts'
import type { Transport } from '../../../network/transport.ts'
import { fetchPart } from '../../shards/hosting/fetch-part.ts'

interface ExpertHostingComponents {
  transport: Transport
  clock: Clock
  membership: Membership
  run: string
  /** Its `shards` are those that this peer hosts. */
  layout: ParameterLayout
}

/** Which sequence-routed experts have hosts, and with what a new one begins. */
export class ExpertHosting {
  readonly #c: ExpertHostingComponents
  readonly #all: readonly string[]
  readonly #own: readonly string[]

  /** @param experts of the model */
  constructor(components: ExpertHostingComponents, experts: number) {
    const { layout } = components
    this.#c = components
    this.#all = Array.from({ length: experts }, (_, index) => expertName(index))
    this.#own = layout.shards.map(({ name }) => name).filter(isExpert)
  }

  /** Experts that no live peer hosts, this one included. */
  orphans(): string[] {
    return this.#all.filter(name => !this.#own.includes(name) && this.#c.membership.hosts(name).length === 0)
  }

  /** Experts that this peer alone hosts. */
  unshared(): string[] {
    return this.#own.filter(name => this.#c.membership.hosts(name).length === 0)
  }

  /**
   * Gives experts the values of another one, which fit the trunk better than initial ones. They stay only in a new run, where all experts
   * are alike, and after a reset.
   * @param into the whole vector, which keeps its values where there is nothing to fetch
   */
  async begin(names: readonly string[], into: Float32Array, signal: AbortSignal): Promise<void> {
    const { membership, layout } = this.#c
    if (names.length === 0) return
    for (const other of this.#all.filter(expert => !names.includes(expert) && membership.hosts(expert).length > 0)) {
      const fetched = await fetchPart(this.#c, expertLayout(layout, other), membership.hosts(other), signal).catch(() =>
        signal.throwIfAborted(),
      )
      if (!fetched) continue
      for (const { name, offset } of layout.shards) if (names.includes(name)) into.set(fetched.parameters, offset)
      return
    }
  }
}
