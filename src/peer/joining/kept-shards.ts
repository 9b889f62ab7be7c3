import type { Clock } from '../../core/clock.ts'
import { withDeadline } from '../../core/deadline.ts'
import type { ParameterLayout, Shard } from '../../core/layout.ts'
import { sharedFloats } from '../../core/parameters.ts'
import { Semaphore } from '../../core/semaphore.ts'
import type { PeerId, Transport } from '../../network/transport.ts'
import { fetchState } from './fetch-state.ts'
import { serveKeeping } from './hand-over.ts'
import { shardDigest, transferTimeout } from './state-protocol.ts'
import { describeShards, type StateSnapshot } from './state-snapshot.ts'

/** Parameters that a peer keeps for others, at most, for each of its own: half of the memory that training takes. */
const MOST_KEPT = 2

export interface KeepingComponents {
  transport: Transport
  clock: Clock
  run: string
  /** Of this peer's own vector. */
  layout: ParameterLayout
  /** Parameters for which it has room even if they exceed its share, so that any one part can be handed over. @default 0 */
  room?: number
  /** Of a vector with one shard alone; undefined for a shard that this peer hosts itself or that the model lacks. */
  layoutOf(shard: string): ParameterLayout | undefined
  /** Live peers, this one not among them, that host a shard. */
  hosts(shard: string): readonly PeerId[]
}

/** A copy of one shard. */
interface KeptShard extends StateSnapshot {
  layout: ParameterLayout
  /** Its last host. */
  from: PeerId
}

/** Shards whose last host left. This peer does not train them: it sends them to the next host. */
export class KeptShards {
  readonly #components: KeepingComponents
  readonly #kept = new Map<string, KeptShard>()
  /** One transfer at a time, so that its memory is counted before the next one begins. */
  readonly #turns = new Semaphore(1)

  constructor(components: KeepingComponents) {
    this.#components = components
  }

  async start(): Promise<void> {
    const keep = async (shard: string, from: PeerId, signal: AbortSignal) => {
      const layout = this.#components.layoutOf(shard)
      if (!layout || !this.#accepts(layout, shard, from)) return false
      await this.#fetch(layout, shard, from, signal)
      return true
    }
    await serveKeeping(this.#components, (...ask) => this.#turns.run(() => keep(...ask), ask[2]))
  }

  /** Those that nobody hosts, for another peer to keep when this one leaves. */
  get shards(): Shard[] {
    this.#forget()
    return [...this.#kept.values()].flatMap(({ layout }) => layout.shards)
  }

  /** The copy of a shard that somebody asks for and that has no host. */
  find(asked: readonly { name: string; layout: string }[]): KeptShard | undefined {
    this.#forget()
    for (const { name, layout: digest } of asked) {
      const kept = this.#kept.get(name)
      if (!kept || this.#components.hosts(name).length > 0) continue
      if (shardDigest(kept.layout, kept.layout.shards[0]!) === digest) return kept
    }
    return undefined
  }

  /** Shards that have another host since: their copies are out of date. */
  #forget(): void {
    for (const [name, { from }] of this.#kept) {
      if (this.#components.hosts(name).some(peer => peer !== from)) this.#kept.delete(name)
    }
  }

  #accepts({ length }: ParameterLayout, shard: string, asker: PeerId): boolean {
    const { layout: own, hosts, room = 0 } = this.#components
    this.#forget()
    if (hosts(shard).some(peer => peer !== asker)) return false
    const others = [...this.#kept].filter(([name]) => name !== shard)
    const kept = others.reduce((sum, [, { values }]) => sum + values.length, 0)
    return kept + length <= Math.max(room, MOST_KEPT * own.length)
  }

  async #fetch(layout: ParameterLayout, shard: string, from: PeerId, signal: AbortSignal): Promise<void> {
    const { transport, clock, run } = this.#components
    const values = sharedFloats(layout.length)
    const components = { transport, clock, run, layout, candidates: () => [from] }
    const { step, tokens, counts } = await withDeadline(
      clock,
      transferTimeout(layout.length),
      `fetching ${shard}`,
      signal,
      deadline => fetchState(components, values, deadline),
    )
    const shards = await describeShards({ values, layout, clock })
    this.#kept.set(shard, {
      from,
      values,
      layout,
      manifest: shards && { type: 'manifest', step, tokens, counts, shards },
    })
  }
}
