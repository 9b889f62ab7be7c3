import type { ParameterLayout } from '../../../core/model/layout.ts'
import { isExpert } from '../../../core/model/shard-layout.ts'
import type { Membership } from '../../../network/membership/membership.ts'
import { isEstablished, type Status } from '../../../network/membership/status.ts'
import type { PeerId, Transport } from '../../../network/transport.ts'
import {
  type KnownShard,
  newestFirst,
  type SavedShards,
  type ShardClaims,
  type ShardState,
  standsIn,
} from '../../../run/checkpoint/shard-claims.ts'

interface ShardVersionsComponents {
  transport: Transport
  membership: Pick<Membership, 'get' | 'watch'>
  step(): number
  nameOf(peer: PeerId): string
}

interface ShardVersionsInit {
  layouts: readonly ParameterLayout[]
  /** The hosted shards whose values this peer has from an earlier session. */
  held: readonly string[]
  saved?: SavedShards | undefined
}

export interface ShardHolder extends ShardState {
  peer: PeerId
}

/**
 * What a peer knows of each stage, slice or expert: its version, its steps, its last host, and who holds it. The
 * version rises when the organizer resets the shard. The knowledge comes from heartbeats and from the claims in site
 * reports.
 */
export class ShardVersions {
  /** The layout of each stage, slice or expert as a vector of its own, by name and in the model's order. */
  readonly layouts: ReadonlyMap<string, ParameterLayout>
  /** The version and steps of each copy that this peer keeps for other hosts. */
  readonly copies = new Map<string, ShardState>()
  /** The experts that have had a host which proved itself by more than heartbeats (see `Reputation.isProven`). */
  readonly proven: Set<string>
  /** The steps by which the trunk of a model with experts is ahead of this peer's step. */
  trunkLead: number
  readonly #c: ShardVersionsComponents
  readonly #known = new Map<string, KnownShard>()
  readonly #own: SavedShards['own'] = {}
  /**
   * The shards whose host this peer has heard itself in this session, so that it needs nobody's word for their steps.
   */
  readonly #heard = new Set<string>()
  /** The latest claims of each live peer. */
  readonly #claims = new Map<PeerId, ShardClaims>()

  constructor(components: ShardVersionsComponents, { layouts, held, saved }: ShardVersionsInit) {
    this.#c = components
    this.layouts = new Map(layouts.map(layout => [layout.shards[0]!.name, layout]))
    this.proven = new Set(saved?.proven)
    this.trunkLead = saved?.trunkLead ?? 0
    for (const name of this.names) {
      this.#known.set(name, { name, version: 0, steps: 0, orders: 0, ...saved?.known.find(part => part.name === name) })
      if (held.includes(name)) this.#own[name] = saved?.own[name] ?? { version: 0, lead: 0 }
    }
    components.membership.watch(({ change, peer }) => change === 'joined' || this.#claims.delete(peer))
  }

  get names(): string[] {
    return [...this.layouts.keys()]
  }

  /** Returns the newest state of a shard that this peer has heard of, whether or not anybody still has it. */
  known(name: string): Readonly<KnownShard> {
    return this.#known.get(name)!
  }

  /** Returns the state of a shard in the trainer; undefined if this peer does not host it, or has yet to get it. */
  own(name: string): ShardState | undefined {
    const own = this.#own[name]
    return own && { version: own.version, steps: this.#c.step() + own.lead }
  }

  /** Records that the trainer has a shard's values of this version and step. */
  hold(name: string, { version, steps }: ShardState): void {
    this.#own[name] = { version, lead: Math.max(0, steps - this.#c.step()) }
    Object.assign(this.known(name), { version, steps, orders: this.orders(name) })
  }

  /** Returns how often the organizer has ordered a reset of the shard. */
  orders(name: string): number {
    return this.#c.transport.orders?.resets?.(name) ?? 0
  }

  /** Whether an unused order of the organizer lets a new host begin the shard from initial values. */
  mayReset(name: string): boolean {
    return this.orders(name) > this.known(name).orders
  }

  /** Returns the state of a shard at another live peer, whether that hosts it or keeps a copy. */
  heldBy(peer: PeerId, name: string): ShardState | undefined {
    const held = this.#claims.get(peer)?.find(part => part.name === name)?.held
    return held && held.version <= this.orders(name) ? held : undefined
  }

  /** Returns the peers from whose values a new host may go on, this one included, the newest first. */
  holders(name: string): ShardHolder[] {
    const { id } = this.#c.transport
    return [id, ...this.#claims.keys()]
      .flatMap(peer => {
        const held = peer === id ? this.copies.get(name) : this.heldBy(peer, name)
        return held && standsIn(held, this.known(name)) ? { peer, ...held } : []
      })
      .sort(newestFirst)
  }

  /** Whether a new host could begin at once if the last one were gone. */
  isAvailable(name: string): boolean {
    return this.known(name).steps === 0 || this.holders(name).length > 0 || this.mayReset(name)
  }

  onStatus(peer: PeerId, status: Status, isProven: boolean): void {
    for (const name of isEstablished(status) ? status.shards : []) {
      const known = this.#known.get(name)
      if (!known || (this.heldBy(peer, name) ?? known).version < known.version) continue
      if (isProven && isExpert(name)) this.proven.add(name)
      else if (this.proven.has(name)) continue
      this.#heard.add(name)
      Object.assign(known, {
        steps: status.step,
        orders: this.orders(name),
        host: { peer, name: this.#c.nameOf(peer) },
      })
    }
  }

  onClaims(peer: PeerId, claims: ShardClaims = []): void {
    if (!this.#c.membership.get(peer)) return
    this.#claims.set(peer, claims)
    for (const { held: _, ...told } of claims) {
      const known = this.#known.get(told.name)
      // A higher version is believed only with the signed order.
      if (!known || told.version > this.orders(told.name)) continue
      const orders = Math.max(known.orders, Math.min(told.orders, this.orders(told.name)))
      const isNews = this.#heard.has(told.name) ? told.version > known.version : newestFirst(told, known) <= 0
      Object.assign(known, isNews && told, { orders })
    }
  }

  claims(): ShardClaims {
    return this.names.map(name => ({ ...this.known(name), held: this.own(name) ?? this.copies.get(name) }))
  }

  save(): SavedShards {
    return structuredClone({
      known: [...this.#known.values()],
      proven: [...this.proven],
      own: this.#own,
      trunkLead: this.trunkLead,
    })
  }
}
