import { isErrorCode, MurmurError } from '../../core/errors.ts'
import { warn } from '../../core/events/telemetry.ts'
import type { Reputation } from '../../core/mesh/reputation.ts'
import type { SliceCall, SliceHost, SliceLink } from '../../core/model/shard-host.ts'
import { splitShardName, splitShardNames } from '../../core/model/shard-layout.ts'
import type { Clock } from '../../core/time/clock.ts'
import { settledDeadline } from '../../core/time/deadline.ts'
import { burstMs } from '../../core/time/progress-clock.ts'
import type { ParameterHost } from '../../core/vectors/parameters.ts'
import { addScaled, allFinite } from '../../core/vectors/vector.ts'
import type { Channel, PeerId, Transport } from '../../network/transport.ts'
import { UsualSize } from '../aggregation/usual-size.ts'
import { AwaitedHosts, type HostNaming } from '../calls/awaited-hosts.ts'
import { type CallProgress, OpenCalls } from '../calls/call-progress.ts'
import { type CallOutcome, CallWindow, type WindowPlace } from '../calls/call-window.ts'
import { HostChoice } from '../calls/host-choice.ts'
import { CallRefused } from '../calls/protocol.ts'
import { CallTally, type CallTallyComponents } from '../calls/tally.ts'
import { receiveValues, sendValues } from '../compression/streaming.ts'
import { whileThere } from '../while-there.ts'
import { SLICE_PROTOCOL, sliceMessages, VALUES } from './protocol.ts'

export interface SliceGroupComponents extends CallTallyComponents, HostNaming {
  transport: Transport
  clock: Clock
  reputation: Reputation
  parameters: Pick<ParameterHost, 'allocate'>
  run: string
  slice: Pick<SliceHost, 'count' | 'layers' | 'activations'>
  /** Returns the live peers that host a slice and answer for it. */
  hosts(slice: number): readonly PeerId[]
}

/** A peer that computes one of the other slices of a micro-batch. */
interface Member {
  peer: PeerId
  slice: number
  choice: HostChoice
  tally: CallTally
  since: number
  channel: Channel
  progress: CallProgress
  /** The member's latest answer. */
  answer: Float32Array<SharedArrayBuffer>
  /** Why the member ended the micro-batch. */
  failure?: Error
  /** Whether one of the member's answers was too large to be an accident. */
  isImplausible?: boolean
}

/** The milliseconds to wait before a failed micro-batch begins again. */
const PAUSE = 250

/**
 * The caller's side of tensor parallelism. This peer has the text and slice 0 of each layer. It sends each layer's
 * input to one host of every other slice, and sums their answers. If one of them fails, the micro-batch ends for all.
 */
export class SliceGroup implements SliceLink {
  readonly #c: SliceGroupComponents
  readonly #awaited: AwaitedHosts
  readonly #others: readonly { slice: number; choice: HostChoice; tally: CallTally }[]
  readonly #open = new Map<string, { members: readonly Member[]; place: WindowPlace }>()
  readonly #window = new CallWindow()
  readonly #calls: OpenCalls
  /** The number of calls to each peer, and their shortest round trip. */
  readonly #distances = new Map<PeerId, { calls: number; ms: number }>()
  readonly #sizes = new UsualSize()
  /** Vectors for answers that are free for reuse. Their memory cannot be released. */
  readonly #free: Float32Array<SharedArrayBuffer>[] = []

  constructor(components: SliceGroupComponents) {
    this.#c = components
    this.#calls = new OpenCalls(components.clock)
    const names = [...splitShardNames({ kind: 'slice', count: components.slice.count }).entries()].slice(1)
    this.#awaited = new AwaitedHosts(components, new Map(names))
    this.#others = names.map(([slice, shard]) => ({
      slice,
      choice: new HostChoice(components),
      tally: new CallTally(components, { role: 'initiator', shard }),
    }))
  }

  async awaitHosts(signal: AbortSignal): Promise<void> {
    await this.#awaited.complete(signal)
  }

  async pass(
    call: SliceCall,
    values: Float32Array<SharedArrayBuffer>,
    answer: Float32Array<SharedArrayBuffer>,
    signal: AbortSignal,
  ): Promise<void> {
    const { clock, slice } = this.#c
    if (call.pass === 'end') return this.#end(call.id, 'neither')
    if (call.pass !== 'begin' && !allFinite(values)) {
      this.#end(call.id, 'neither')
      throw diverged()
    }
    try {
      if (call.pass === 'begin') return await this.#begin(call.id, call.trains, signal)
      const members = this.#open.get(call.id)?.members
      if (!members) throw unavailable('The micro-batch has ended')
      const beginsBackward = call.pass === 'backward' && call.layer === slice.layers - 1
      const loss = beginsBackward ? call.loss : undefined
      // Waits for all of them, even if one fails: they write to shared memory.
      rethrow(await Promise.allSettled(members.map(member => this.#exchange(member, loss, values, signal))))
      answer.fill(0)
      for (const member of members) {
        if (!this.#sizes.limit(member.answer, `${call.pass} ${call.layer}`)) member.isImplausible = true
        addScaled(answer, member.answer, 1)
      }
      const isLast = call.pass === 'forward' ? !call.trains && call.layer === slice.layers - 1 : call.layer === 0
      if (isLast) this.#end(call.id, 'succeeded')
    } catch (error) {
      this.#end(call.id, signal.aborted ? 'neither' : 'failed')
      signal.throwIfAborted()
      await clock.sleep(PAUSE, signal)
      throw unavailable((error as Error).message)
    }
  }

  /**
   * Begins a micro-batch at each of the other slices. All peers ask them in the same order, or two micro-batches could
   * wait for each other.
   */
  async #begin(id: string, trains: boolean, signal: AbortSignal): Promise<void> {
    if (trains) await this.#awaited.complete(signal)
    const members: Member[] = []
    this.#open.set(id, { members, place: await this.#window.enter(signal) })
    for (const other of this.#others) members.push(await this.#call(other, trains, signal))
  }

  async #call(
    { slice, choice, tally }: { slice: number; choice: HostChoice; tally: CallTally },
    trains: boolean,
    signal: AbortSignal,
  ): Promise<Member> {
    const { transport, clock, run, hosts } = this.#c
    const peer = choice.choose(hosts(slice))
    if (peer === undefined) throw unavailable(`Nobody hosts ${splitShardName('slice', slice)}`)
    const since = choice.begin(peer)
    const progress = this.#calls.begin(peer)
    let opened: Channel | undefined
    try {
      // The host may be busy with the micro-batches of others.
      const converse = async (present: AbortSignal) => {
        const channel = await transport.open(peer, SLICE_PROTOCOL.id, present, this.#bytes(trains))
        opened = channel
        progress.count(() => channel.bytesSent + channel.bytesReceived)
        const sent = clock.now()
        await sliceMessages.send(opened, { type: 'begin', run, slice, trains }, present)
        const answer = await sliceMessages.receive(opened, ['ready', 'refused'], present)
        this.#watchDistance(peer, clock.now() - sent)
        if (answer.type === 'refused') throw new CallRefused(peer, answer.reason)
        return opened
      }
      const channel = await this.#whileThere({ peer, slice, choice, progress }, 'the beginning', signal, converse)
      const answer = this.#free.pop() ?? this.#c.parameters.allocate(this.#c.slice.activations)
      return { peer, slice, choice, tally, since, channel, progress, answer }
    } catch (error) {
      this.#calls.end(progress)
      opened?.abort(error as Error)
      const isBusy = error instanceof CallRefused && error.reason === 'busy'
      if (signal.aborted) choice.cancel(peer)
      else if (isBusy || isErrorCode(error, 'CANCELLED')) choice.refuse(peer, since)
      else this.#blame({ peer, choice, since }, error as Error)
      throw error
    }
  }

  /** Warns once of a peer that is too far away for slices. */
  #watchDistance(peer: PeerId, roundTripMs: number): void {
    const { telemetry, slice } = this.#c
    const before = this.#distances.get(peer) ?? { calls: 0, ms: Infinity }
    const { calls, ms } = { calls: before.calls + 1, ms: Math.min(before.ms, roundTripMs) }
    this.#distances.set(peer, { calls, ms })
    if (calls !== MEASURED || ms < FAR_MS) return
    const waits = `each micro-batch waits for that ${2 * slice.layers} times`
    const message = `${peer} has a round trip of ${ms.toFixed(0)} ms, and ${waits}: slices need a local network (see \`murmur plan\`)`
    warn(telemetry, 'form', message)
  }

  /** Returns the bytes that travel in one stream, both ways. */
  #bytes(trains: boolean): number {
    const { activations, layers } = this.#c.slice
    return 2 * (trains ? 2 : 1) * layers * VALUES.encodedLength(activations)
  }

  /** Records a peer's failure, and warns of it once, until that peer finishes a micro-batch again. */
  #blame({ peer, choice, since }: Pick<Member, 'peer' | 'choice' | 'since'>, { message }: Error): void {
    const { telemetry } = this.#c
    if (choice.fail(peer, since) > 1) return
    const text = `${peer} announces a slice, but did not finish a micro-batch: ${message}`
    warn(telemetry, 'part-failed', text.replaceAll(peer, this.#c.nameOf?.(peer) ?? peer))
  }

  async #exchange(member: Member, loss: number | undefined, values: Float32Array, signal: AbortSignal): Promise<void> {
    const { clock } = this.#c
    const { channel, answer } = member
    try {
      await this.#whileThere(member, 'a layer', signal, async present => {
        if (loss !== undefined) await sliceMessages.send(channel, { type: 'backward', loss }, present)
        await sendValues(channel, VALUES, values, clock, present)
        await receiveValues(channel, VALUES, answer, present)
      })
    } catch (error) {
      if (!signal.aborted && !isErrorCode(error, 'CANCELLED')) member.failure = error as Error
      throw error
    }
  }

  /** Waits for a peer until it is lost, or until its deadline, which counts time without progress. */
  async #whileThere<T>(
    { peer, slice, choice, progress }: Pick<Member, 'peer' | 'slice' | 'choice' | 'progress'>,
    what: string,
    signal: AbortSignal,
    task: (present: AbortSignal) => Promise<T>,
  ): Promise<T> {
    const { clock, hosts } = this.#c
    const ms = choice.deadline + burstMs(VALUES.encodedLength(this.#c.slice.activations))
    return await whileThere(clock, { isThere: () => hosts(slice).includes(peer) }, signal, present =>
      settledDeadline(progress.clock, ms, `${what} at ${peer}`, present, task),
    )
  }

  #end(id: string, outcome: CallOutcome): void {
    const { clock } = this.#c
    const { members = [], place } = this.#open.get(id) ?? {}
    const isDone = outcome === 'succeeded'
    this.#open.delete(id)
    place?.leave(outcome)
    for (const member of members) {
      const { peer, choice, tally, since, channel, answer, failure } = member
      const ms = clock.now() - since
      const { bytesSent, bytesReceived } = channel
      this.#calls.end(member.progress)
      this.#free.push(answer)
      tally.add(peer, { ...(isDone && { ms }), bytesSent, bytesReceived })
      if (isDone && member.isImplausible) this.#blame(member, new Error('its values are far larger than usual'))
      else if (isDone) choice.succeed(peer, since)
      else if (failure) this.#blame(member, failure)
      else choice.cancel(peer)
      if (isDone) channel.close().catch(error => channel.abort(error))
      else channel.abort(unavailable('The micro-batch has ended'))
    }
  }
}

/**
 * A peer's distance is the shortest round trip of this many calls, since a busy peer answers late too. From `FAR_MS`
 * on, it is a problem.
 */
const MEASURED = 16
const FAR_MS = 5

function rethrow(results: readonly PromiseSettledResult<unknown>[]): void {
  for (const result of results) if (result.status === 'rejected') throw result.reason
}

/** The error for this peer's own non-finite values, with which no other host could do better. */
function diverged(): MurmurError {
  const message = 'The values of a micro-batch are not finite: lower the learning rate'
  return new MurmurError({ code: 'VALUES_INVALID', message })
}

function unavailable(message: string): MurmurError {
  return new MurmurError({ code: 'PEER_UNREACHABLE', message })
}
