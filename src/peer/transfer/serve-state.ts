import { isErrorCode, MurmurError } from '../../core/errors.ts'
import type { Reputation } from '../../core/mesh/reputation.ts'
import type { ParameterLayout, Shard } from '../../core/model/layout.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import { burstMs, progressClock } from '../../core/time/progress-clock.ts'
import { type LongSource, pagesOf } from '../../core/vectors/long-vector.ts'
import { float32 } from '../../exchange/compression/float32.ts'
import { sendValues } from '../../exchange/compression/streaming.ts'
import type { Channel, PeerId, Transport } from '../../network/transport.ts'
import { LateJoiners } from './late-joiners.ts'
import { GIVEN_UP, Readers } from './readers.ts'
import {
  ANSWER_TIMEOUT,
  blockDigests,
  blocksOf,
  preparingMs,
  type Refusal,
  STATE_PROTOCOL,
  shardDigest,
  stateMessages,
  type Want,
} from './state-protocol.ts'
import { SharedSnapshot, type SnapshotComponents, type StateSnapshot } from './state-snapshot.ts'

/** Copies of other hosts' stages, slices or experts, which joiners may fetch while these have no host. */
export interface KeptCopies {
  find(asked: readonly { name: string; layout: string }[]): Promise<KeptShard | undefined>
}

export type KeptShard = StateSnapshot & { layout: ParameterLayout }

export interface ServeStateComponents extends SnapshotComponents {
  transport: Transport
  run: string
  /** The shards that this peer keeps for other hosts. @default none */
  kept?: KeptCopies
  reputation: Reputation
  /** Returns whether this peer has the swarm's parameters. Until then, joiners have to wait. */
  ready(): boolean
}

/** Sends this peer's shards to joiners: a few joiners at a time, all from one copy. */
export async function serveState(components: ServeStateComponents): Promise<void> {
  const source = new StateSource(components)
  await components.transport.handle(STATE_PROTOCOL.id, (channel, signal) => source.answer(channel, signal))
}

/** The milliseconds in which a joiner that has the manifest should say what it wants: see `LateJoiners`. */
const WANT_MS = 5000

/** The bytes after which a broken stream is not held against the joiner. They are more than a manifest has. */
const UNDER_WAY_BYTES = 64 * 1024

class StateSource {
  readonly #components: ServeStateComponents
  readonly #readers: Readers
  readonly #late: LateJoiners
  readonly #snapshot: SharedSnapshot

  constructor(components: ServeStateComponents) {
    this.#components = components
    this.#readers = new Readers(components.clock)
    this.#late = new LateJoiners(components.clock)
    this.#snapshot = new SharedSnapshot(components)
  }

  async answer(channel: Channel, signal: AbortSignal): Promise<void> {
    const { run, ready, kept, layout, reputation } = this.#components
    const ask = await this.#within(ANSWER_TIMEOUT, signal, inner => stateMessages.receive(channel, ['ask'], inner))
    const asked = new Map(ask.shards.map(shard => [shard.name, shard.layout]))
    const shards = layout.shards.filter(shard => asked.get(shard.name) === shardDigest(layout, shard))
    const copy = ask.run === run && shards.length === 0 ? await kept?.find(ask.shards) : undefined
    if (copy) return await this.#send(channel, copy, copy.layout.shards, signal)
    if (ask.run !== run || shards.length === 0) return await this.#refuse(channel, 'mismatch', signal)
    // A host with several joiners here gives up one place to a host that has none.
    if (this.#snapshot.isBusy()) await this.#readers.makeRoom(channel)
    // A peer is invited if this one has asked it to fetch the parameters, as in a hand-over.
    const { peer } = channel
    const isShunned = (reputation.hasWasted(peer) || this.#late.mustYield(peer)) && !reputation.isInvited(peer)
    if (!isShunned && this.#snapshot.isBusy()) this.#late.turnAway(peer)
    const isBusy = !ready() || this.#snapshot.isBusy() || isShunned
    if (isBusy) return await this.#refuse(channel, 'busy', signal)
    // `ask.snapshot` names the copy from which a broken transfer came, so that the joiner can resume it.
    await this.#serve(channel, signal, inner =>
      this.#snapshot.read(async snapshot => {
        await this.#reassure(channel, snapshot, inner)
        await this.#send(channel, await snapshot, shards, inner)
      }, ask.snapshot),
    )
  }

  /** Sends `preparing` until the work is done: a large model takes longer to copy and hash than a joiner waits. */
  async #reassure(channel: Channel, work: Promise<unknown>, signal: AbortSignal): Promise<void> {
    for (;;) {
      // A timeout only means that the work is not done yet.
      const isDone = await this.#within(ANSWER_TIMEOUT / 4, signal, () => Promise.allSettled([work])).catch(() =>
        signal.throwIfAborted(),
      )
      if (isDone) return
      await this.#within(ANSWER_TIMEOUT, signal, inner => stateMessages.send(channel, { type: 'preparing' }, inner))
    }
  }

  async #serve(channel: Channel, signal: AbortSignal, send: (signal: AbortSignal) => Promise<void>): Promise<void> {
    const { clock, reputation } = this.#components
    const begun = clock.now()
    const isInvited = reputation.isInvited(channel.peer)
    try {
      await this.#readers.serve(channel, signal, send)
    } catch (error) {
      const wasCut = isErrorCode(error, 'CHANNEL_BROKEN') && channel.bytesSent > UNDER_WAY_BYTES
      if (error !== GIVEN_UP && !wasCut && !isInvited && !this.#late.isLate(channel.peer))
        reputation.wasted(channel.peer, Math.min(WANT_MS, clock.now() - begun))
      throw error
    }
  }

  async #refuse(channel: Channel, reason: Refusal['reason'], signal: AbortSignal): Promise<void> {
    await this.#within(ANSWER_TIMEOUT, signal, inner => stateMessages.send(channel, { type: 'refused', reason }, inner))
  }

  async #send(
    channel: Channel,
    { values, manifest }: StateSnapshot,
    shards: readonly Shard[],
    signal: AbortSignal,
  ): Promise<void> {
    if (!manifest) return await this.#refuse(channel, 'not-finite', signal)
    const isOffered = (shard: string) => shards.some(({ name }) => name === shard)
    const offered = { ...manifest, shards: manifest.shards.filter(({ name }) => isOffered(name)) }
    await this.#within(ANSWER_TIMEOUT, signal, inner => stateMessages.send(channel, offered, inner))
    const { clock } = this.#components
    const progress = progressClock(clock, () => channel.bytesSent)
    for (let [served, travelling] = [0, 0]; served < shards.length; served++) {
      const ms = WANT_MS + burstMs(travelling) + preparingMs(Math.max(...shards.map(({ length }) => length)))
      const want = await this.#late.wait(channel.peer, ms, signal, inner =>
        stateMessages.receive(channel, ['want'], inner),
      )
      const shard = wantedShard(want.shard, shards, channel.peer)
      const before = channel.bytesSent
      await withDeadline(progress, ANSWER_TIMEOUT, 'sending parameters to a joiner', signal, inner =>
        this.#sendShard(channel, values, { ...want, shard }, inner),
      )
      travelling = channel.bytesSent - before
    }
  }

  async #sendShard(
    channel: Channel,
    values: LongSource,
    { shard, begin = 0, holds }: Omit<Want, 'shard'> & { shard: Shard },
    signal: AbortSignal,
  ): Promise<void> {
    const { clock } = this.#components
    let ranges = [{ offset: begin, length: Math.max(0, shard.length - begin) }]
    if (holds) {
      const blocks = (await blockDigests(values, shard.offset, shard, clock)).map((digest, i) => digest !== holds[i])
      await stateMessages.send(channel, { type: 'differs', blocks }, signal)
      ranges = blocksOf(shard).filter((_, i) => blocks[i])
    }
    for (const { offset, length } of ranges)
      for await (const [, page] of pagesOf(values, { offset: shard.offset + offset, length }))
        await sendValues(channel, float32, page, clock, signal)
  }

  #within<T>(ms: number, signal: AbortSignal, task: (inner: AbortSignal) => Promise<T>): Promise<T> {
    return withDeadline(this.#components.clock, ms, 'sending parameters to a joiner', signal, task)
  }
}

function wantedShard(name: string, offered: readonly Shard[], peer: PeerId): Shard {
  const shard = offered.find(candidate => candidate.name === name)
  if (shard) return shard
  const message = `Expected peer ${peer} to want a shard of the manifest, got ${JSON.stringify(name)}`
  throw new MurmurError({ code: 'MESSAGE_INVALID', message })
}
