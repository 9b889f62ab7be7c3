import * as z from 'zod'
import { messageOf } from '../../../core/errors.ts'
import type { ShardResult } from '../../../core/events/run-report.ts'
import { warn } from '../../../core/events/telemetry.ts'
import { declareProtocol } from '../../../core/mesh/protocols.ts'
import type { ParameterLayout } from '../../../core/model/layout.ts'
import { atBest, layoutAtBest } from '../../../core/model/shard-layout.ts'
import { withDeadline } from '../../../core/time/deadline.ts'
import { progressClock } from '../../../core/time/progress-clock.ts'
import { Semaphore } from '../../../core/time/semaphore.ts'
import { receiveMessage, sendMessage } from '../../../network/messages.ts'
import { askOn, inTime, longRequest } from '../../../network/request.ts'
import type { Channel, PeerId } from '../../../network/transport.ts'
import type { PartStore } from '../../../run/checkpoint/collected-shards.ts'
import { runId } from '../../../run/specification/run-id.ts'
import { type FinishInit, lingerMs } from '../../member/ending.ts'
import type { SwarmMember, SwarmMemberComponents, SwarmMemberInit } from '../../member/swarm-member.ts'
import { fetchShardVector } from '../../transfer/fetch-shard-vector.ts'
import { ANSWER_TIMEOUT, transferTimeout } from '../../transfer/state-protocol.ts'

const offerSchema = z.object({ part: z.string().max(64) })
const answerSchema = z.object({ wanted: z.boolean() })

/**
 * A host that has finished offers its stage, slice or expert. A peer that wants it says so, fetches it as a joiner
 * would, and then lets the host go. If the run has a better model than the final one, an offer of those values comes first.
 */
const PROTOCOL = declareProtocol({
  id: '/murmuration/collect/1.0.0',
  schemas: { question: offerSchema, answer: answerSchema },
  deadlineMs: ANSWER_TIMEOUT,
  discloses: 'protocol',
  inSecureRun: 'refused',
})

const POLL_MS = 250

export interface CollectionComponents extends SwarmMemberComponents {
  /** Stores the other hosts' shards at the end of the run. @default the peer neither collects nor offers any */
  storePart?: PartStore | undefined
}

type CollectionInit = FinishInit &
  Pick<SwarmMemberInit, 'specification' | 'resumed'> & { layouts: ReadonlyMap<string, ParameterLayout> }

/**
 * Brings the stages, slices or experts of a model together at the end of a run. By default the hosts of the first one
 * collect the others. They fetch one at a time, so the whole model need not fit in memory.
 */
export class ShardCollection {
  readonly #c: CollectionComponents
  readonly #member: SwarmMember
  readonly #init: CollectionInit
  readonly #shards: ReadonlyMap<string, ParameterLayout>
  /** The shards whose final parameters this peer has yet to collect. */
  readonly #wanted: Set<string>
  /** For each offer's name: the hosts whose offer this peer has accepted. Each gets one turn. */
  readonly #tried = new Map<string, Set<PeerId>>()
  /** For each shard: the host that the run's result names. */
  readonly #chosen = new Map<string, PeerId>()
  readonly #turns = new Semaphore(1)
  #hasFinished = false

  constructor(components: CollectionComponents, member: SwarmMember, init: CollectionInit) {
    this.#c = components
    this.#member = member
    this.#init = init
    this.#shards = components.storePart ? init.layouts : new Map()
    const names = [...this.#shards.keys()]
    const { collect = member.hosts.includes(names[0] ?? '') } = init
    this.#wanted = new Set(collect ? names.filter(name => !member.hosts.includes(name)) : [])
  }

  /** Begins to accept offers. Call it early, since a host may finish long before this peer. */
  async start(): Promise<void> {
    if (this.#shards.size === 0) return
    await this.#c.transport.handle(PROTOCOL.id, (channel, signal) => this.#answer(channel, signal))
  }

  /** Restricts each shard to the host that the run's result names. */
  expect(shards: readonly ShardResult[]): void {
    for (const { name, hash, host } of shards) {
      // A finished run that is started again alone has nothing to collect.
      const isOld = this.#init.resumed?.progress?.result?.shards?.some(shard => shard.hash === hash)
      if (hash && host && (!isOld || this.#member.membership.get(host.peer))) this.#chosen.set(name, host.peer)
      else this.#wanted.delete(name)
    }
  }

  /**
   * Offers this peer's shards, and waits for those that it collects. Call it when its parameters are final. Rejects
   * with the signal's reason.
   * @param offersBest whether to offer their values in the best model, too
   */
  async finish({ offersBest }: { offersBest: boolean }, signal: AbortSignal): Promise<void> {
    if (this.#shards.size === 0) return
    const { clock, telemetry } = this.#c
    const { membership, hosts } = this.#member
    const end = clock.now() + lingerMs(this.#init)
    this.#hasFinished = true
    for (const part of hosts.filter(name => this.#shards.has(name))) {
      const others = membership.peers().filter(({ shards }) => !shards.includes(part))
      // A failed offer is ignored here, because the collector warns of what it lacks.
      for (const offered of offersBest ? [atBest(part), part] : [part])
        await Promise.allSettled(others.map(({ peer }) => this.#offer(peer, offered, signal)))
    }
    const isDue = (part: string) =>
      membership.hosts(part).some(peer => this.#isChosen(part, peer) && !this.#tried.get(part)?.has(peer))
    while (this.#wanted.values().some(isDue) && clock.now() < end) await clock.sleep(POLL_MS, signal)
    await this.#turns.run(async () => {}, signal)
    if (this.#wanted.size === 0) return
    const message = `This peer did not receive the final ${[...this.#wanted].join(', ')}: start the peers again to collect it, with a longer --linger`
    warn(telemetry, 'parts-missing', message)
  }

  async #offer(peer: PeerId, part: string, signal: AbortSignal): Promise<void> {
    const { clock } = this.#c
    await longRequest(this.#c, PROTOCOL, { peer }, signal, async channel => {
      const { wanted } = await inTime(clock, PROTOCOL, peer, signal, inner => askOn(channel, PROTOCOL, { part }, inner))
      if (!wanted) return
      this.#say(`sending ${part} to ${this.#member.nameOf(peer)}`)
      // Every other shard may be ahead of this one in the collector's queue.
      const length = this.#shards.values().reduce((sum, layout) => sum + layout.length, 0)
      const progress = progressClock(clock, this.#member.stateBytesSent)
      await withDeadline(progress, transferTimeout(length), `offering ${part}`, signal, inner => channel.receive(inner))
    })
  }

  async #answer(channel: Channel, signal: AbortSignal): Promise<void> {
    const { peer } = channel
    const { part: offered } = await inTime(this.#c.clock, PROTOCOL, peer, signal, inner =>
      receiveMessage(channel, offerSchema, inner),
    )
    const part = this.#shards.keys().find(name => atBest(name) === offered) ?? offered
    const tried = this.#tried.get(offered) ?? new Set()
    const isHost = this.#member.membership.get(peer)?.shards.includes(part) === true
    const wanted = isHost && this.#isChosen(part, peer) && this.#wanted.has(part) && !tried.has(peer)
    await sendMessage(channel, { wanted }, signal)
    if (!wanted) return
    this.#tried.set(offered, tried.add(peer))
    await this.#turns
      .run(() => this.#collect(part, peer, { isBest: part !== offered }, signal), signal)
      .catch(error => warn(this.#c.telemetry, 'collect-failed', `Could not collect ${offered}: ${messageOf(error)}`))
    await sendMessage(channel, { wanted: false }, signal)
  }

  async #collect(name: string, host: PeerId, { isBest }: { isBest: boolean }, signal: AbortSignal): Promise<void> {
    if (!this.#wanted.has(name)) return
    const { transport, clock, storePart } = this.#c
    const run = runId(this.#init.specification)
    const isLast = this.#chosen.has(name) || this.#member.membership.training(name).every(peer => peer === host)
    const layout = this.#shards.get(name)!
    const asked = isBest ? layoutAtBest(layout) : layout
    this.#say(`collecting ${isBest ? atBest(name) : name} from ${this.#member.nameOf(host)}`)
    const { parameters, steps: step } = await fetchShardVector({ transport, clock, run }, asked, [host], signal)
    await storePart?.({ name, layout, parameters, step, isBest })
    if (isLast && !isBest) this.#wanted.delete(name)
  }

  #isChosen(part: string, peer: PeerId): boolean {
    return (this.#chosen.get(part) ?? peer) === peer
  }

  #say(detail: string): void {
    if (this.#hasFinished) this.#c.telemetry.record({ type: 'state', state: 'lingering', detail })
  }
}
