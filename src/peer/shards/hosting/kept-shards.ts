import { type Telemetry, warn } from '../../../core/events/telemetry.ts'
import type { ParameterLayout } from '../../../core/model/layout.ts'
import { layoutAtBest } from '../../../core/model/shard-layout.ts'
import type { Clock } from '../../../core/time/clock.ts'
import { Semaphore } from '../../../core/time/semaphore.ts'
import type { Membership } from '../../../network/membership/membership.ts'
import type { PeerId, Transport } from '../../../network/transport.ts'
import { type CopyStore, memoryCopies, type ShardCopy } from '../../../run/checkpoint/copy-store.ts'
import { newestFirst, standsIn } from '../../../run/checkpoint/shard-claims.ts'
import { fetchShardVector } from '../../transfer/fetch-shard-vector.ts'
import { serveKeeping } from '../../transfer/hand-over.ts'
import type { KeptShard } from '../../transfer/serve-state.ts'
import { shardDigest } from '../../transfer/state-protocol.ts'
import { describeShards } from '../../transfer/state-snapshot.ts'
import type { ShardVersions } from './shard-versions.ts'

/** The most parameters of copies that a peer keeps in memory, for each of its own: half of what training takes. */
const MOST_KEPT = 2

interface KeepingComponents {
  transport: Transport
  clock: Clock
  telemetry: Telemetry
  membership: Pick<Membership, 'hosts'>
  parts: ShardVersions
  copies?: CopyStore | undefined
  /** Reads a hosted shard's values in the best model. @default they are not sent */
  best?: Pick<CopyStore, 'read'> & Pick<ShardVersions, 'layouts'>
  run: string
  /** The layout of this peer's own parameter vector. */
  layout: ParameterLayout
}

/**
 * Keeps copies of other peers' stages, slices or experts that have one host or none, so that the run survives the loss
 * of a host. This peer does not train them: it sends them to the next host.
 */
export class KeptShards {
  readonly #c: KeepingComponents
  readonly #store: CopyStore
  /** Lets only one copy at a time pass through memory. */
  readonly #turns = new Semaphore(1)
  /** The copies that are in memory, which peers that ask at the same time share. */
  readonly #loaded = new Map<string, WeakRef<KeptShard>>()

  constructor(components: KeepingComponents) {
    const { parts, layout, copies } = components
    this.#c = components
    // The first slice has the embedding, and may be several times as large as the others.
    const room = Math.max(MOST_KEPT * layout.length, ...parts.layouts.values().map(({ length }) => length))
    this.#store = copies ?? memoryCopies(room)
  }

  /** Finds the copies from earlier sessions, and begins to accept new ones. */
  async start(): Promise<void> {
    for (const name of this.#c.parts.names) await this.read(name)
    await serveKeeping(this.#c, (...ask) => this.#turns.run(() => this.#keep(...ask), ask[2]))
  }

  /** Reads the copy of a stage, slice or expert. Returns undefined if there is none, or it is damaged. */
  async read(name: string): Promise<ShardCopy | undefined> {
    const { parts, telemetry } = this.#c
    const stored = await this.#store.read(name).catch(error => void warn(telemetry, 'checkpoint-damaged', error))
    const copy = stored?.parameters.length === parts.layouts.get(name)!.length ? stored : undefined
    if (copy) parts.copies.set(name, { version: copy.version, steps: copy.steps })
    else parts.copies.delete(name)
    return copy
  }

  /** Whether the shard has no host, and this peer's copy is recent enough for the next host to go on from. */
  isNeeded(name: string): boolean {
    const { parts, membership } = this.#c
    const copy = parts.copies.get(name)
    return copy !== undefined && membership.hosts(name).length === 0 && standsIn(copy, parts.known(name))
  }

  /** Returns what another peer asks for: a copy for which `isNeeded` holds, or the best values of a hosted shard. */
  async find(asked: readonly { name: string; layout: string }[]): Promise<KeptShard | undefined> {
    const { parts, best } = this.#c
    const isAsked = (layout: ParameterLayout): boolean =>
      layout.shards.some(shard =>
        asked.some(each => each.name === shard.name && each.layout === shardDigest(layout, shard)),
      )
    for (const [name, layout] of parts.layouts)
      if (isAsked(layout) && this.isNeeded(name)) return await this.#turns.run(() => this.#load(name, layout, this))
    for (const [name, own] of best?.layouts ?? []) {
      const layout = layoutAtBest(own)
      if (isAsked(layout)) return await this.#turns.run(() => this.#load(name, layout, best!))
    }
    return undefined
  }

  async #load(name: string, layout: ParameterLayout, from: Pick<CopyStore, 'read'>): Promise<KeptShard | undefined> {
    // Only copies are cached, since the values in best/ change without this class's knowledge.
    const loaded = from === this ? this.#loaded.get(name)?.deref() : undefined
    if (loaded) return loaded
    const copy = await from.read(name)
    if (!copy) return undefined
    const { parameters: values, steps: step } = copy
    const shards = await describeShards({ values, layout, clock: this.#c.clock })
    const part: KeptShard = { values, layout, manifest: shards && { type: 'manifest', step, tokens: 0, shards } }
    if (from === this) this.#loaded.set(name, new WeakRef(part))
    return part
  }

  /** Fetches and stores a copy that a peer offers. Returns whether this peer then keeps a copy of that shard. */
  async #keep(name: string, from: PeerId, signal: AbortSignal): Promise<boolean> {
    const { parts, membership } = this.#c
    const layout = parts.layouts.get(name)
    // A stage's further shards, such as stage-1.1, have come with its first.
    if (!layout) return parts.copies.has(name.split('.')[0]!)
    const hosts = membership.hosts(name)
    if (parts.own(name) || hosts.some(peer => peer !== from)) return false
    const { parameters, steps } = await fetchShardVector(this.#c, layout, [from], signal)
    const [state, before] = [{ version: parts.heldBy(from, name)?.version ?? 0, steps }, parts.copies.get(name)]
    // Only a host may replace the copy with older values, as when it resumes from its checkpoint, and not by much.
    if (before && (hosts.length > 0 ? !standsIn(state, before) : newestFirst(state, before) >= 0)) return true
    await this.#store.write(name, { ...state, parameters }, layout)
    this.#loaded.delete(name)
    parts.copies.set(name, state)
    return true
  }
}
