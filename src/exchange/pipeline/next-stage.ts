import { isErrorCode, MurmurError } from '../../core/errors.ts'
import { warn } from '../../core/events/telemetry.ts'
import type { Reputation } from '../../core/mesh/reputation.ts'
import type { StageCall, StageHost, StageLink } from '../../core/model/shard-host.ts'
import { splitShardName, splitShardNames } from '../../core/model/shard-layout.ts'
import type { Clock } from '../../core/time/clock.ts'
import { settledDeadline } from '../../core/time/deadline.ts'
import { LEAST_PROGRESS } from '../../core/time/progress-clock.ts'
import { allFinite } from '../../core/vectors/vector.ts'
import type { Channel, PeerId, Transport } from '../../network/transport.ts'
import { UsualSize } from '../aggregation/usual-size.ts'
import { AwaitedHosts, type HostNaming } from '../calls/awaited-hosts.ts'
import { type CallProgress, OpenCalls } from '../calls/call-progress.ts'
import { CallWindow } from '../calls/call-window.ts'
import { HostChoice } from '../calls/host-choice.ts'
import { CallRefused, LONGEST_CALL } from '../calls/protocol.ts'
import { CallTally, type CallTallyComponents } from '../calls/tally.ts'
import { receiveValues, sendValues } from '../compression/streaming.ts'
import { whileThere } from '../while-there.ts'
import { LinkWatch, type Staleness } from './link-watch.ts'
import { type ActivationFormat, codecsOf, STAGE_PROTOCOL, stageMessages } from './protocol.ts'

export interface NextStageComponents extends CallTallyComponents, HostNaming {
  transport: Transport
  clock: Clock
  reputation: Reputation
  run: string
  stage: Pick<StageHost, 'index' | 'count' | 'activations' | 'pace'>
  /** @default 'int8' */
  format?: ActivationFormat | undefined
  /** @default 1 */
  staleness?: Staleness | undefined
  /** Returns the live peers that host a stage and answer for it. */
  hosts(stage: number): readonly PeerId[]
}

/**
 * The most attempts to pass on another peer's micro-batch, or one that is only evaluated. The owner of a training
 * micro-batch does not give up.
 */
const ATTEMPTS = 3

/** The milliseconds for which a peer that returned an implausibly large gradient is avoided. */
const SUSPECT_MS = 600_000

/** The milliseconds to wait after a failed attempt. */
const PAUSE = 250

/** One attempt to hand a micro-batch to a peer. */
interface Attempt {
  peer: PeerId
  call: StageCall & { owner: PeerId }
  isOwn: boolean
  activations: Float32Array
  gradient: Float32Array
}

/** What is known of another peer's micro-batch while this stage has it. */
interface Followed {
  /** The progress of the call that brought it. */
  progress: CallProgress
  /** The milliseconds that it has spent on links after this stage. */
  linkMs: number
}

/**
 * Hands micro-batches on to the hosts of the next stage, under pipeline parallelism. If a host dies, is late or
 * refuses, another gets the same activations, and no earlier stage notices. A micro-batch's *owner* is the first-stage
 * peer whose text it is. The last stage calls the owner, which computes the loss.
 */
export class NextStage implements StageLink {
  readonly #c: NextStageComponents
  /** The name of the stage that this peer calls. */
  readonly #next: string
  readonly #choice: HostChoice
  readonly #sizes = new UsualSize()
  readonly #tally: CallTally
  readonly #awaited: AwaitedHosts
  /** The ids of this peer's own micro-batches that the last stage has not brought back yet. */
  readonly #away = new Set<string>()
  /** Paces the micro-batches. Only the first stage has one. */
  readonly #watch: LinkWatch | undefined
  /** Limits the first stage's calls. Later stages pass on only what it sends, so they need no limit. */
  readonly #window: CallWindow | undefined
  readonly #calls: OpenCalls
  readonly #followed = new Map<string, Followed>()
  /** The fewest and most values of a micro-batch so far. A rare long one must not miss a deadline set by short ones. */
  #lengths = { least: Infinity, most: 0 }

  constructor(components: NextStageComponents) {
    this.#c = components
    this.#choice = new HostChoice(components)
    const { index, count } = components.stage
    const others = [...splitShardNames({ kind: 'stage', count }).entries()].slice(1)
    this.#awaited = new AwaitedHosts(components, new Map(others))
    this.#next = splitShardName('stage', (index + 1) % count)
    this.#watch = index === 0 ? new LinkWatch(components, components.staleness ?? 1) : undefined
    this.#window = index === 0 ? new CallWindow() : undefined
    this.#calls = new OpenCalls(components.clock)
    this.#tally = new CallTally(components, { role: 'initiator', shard: this.#next })
  }

  async pass(
    call: StageCall,
    activations: Float32Array<SharedArrayBuffer>,
    gradient: Float32Array<SharedArrayBuffer>,
    signal: AbortSignal,
  ): Promise<number> {
    const { clock, transport } = this.#c
    const isOwn = call.owner === undefined
    const own = { ...call, owner: call.owner ?? transport.id }
    if (!allFinite(activations)) throw invalid('The activations of a micro-batch are not finite')
    const { least, most } = this.#lengths
    this.#lengths = { least: Math.min(least, activations.length), most: Math.max(most, activations.length) }
    /** Hosts that say that the values of this micro-batch are invalid. */
    const doubting = new Set<PeerId>()
    let doubts = 0
    for (let attempt = 1; ; attempt++) {
      if (isOwn && call.trains) await this.awaitHosts(signal)
      const place = await this.#window?.enter(signal)
      let peer: PeerId | undefined
      try {
        await this.#watch?.awaitDeparture(activations.length, signal)
        peer = this.#choose(own, doubting)
        if (peer === undefined) throw unavailable(`Found no host of ${this.#next}`)
        const loss = await this.#timed({ peer, call: own, isOwn, activations, gradient }, signal)
        place?.leave('succeeded')
        if (call.trains && !this.#sizes.limit(gradient, call.packing ? kindOf(gradient, loss) : '')) this.#suspect(peer)
        return loss
      } catch (error) {
        // A first failure says nothing about the link if the next attempt goes to another host.
        const isNeutral = signal.aborted || peer === undefined || (attempt === 1 && this.#hasOther(new Set([peer])))
        place?.leave(isNeutral ? 'neither' : 'failed')
        signal.throwIfAborted()
        // One host may be at fault. If all or several say so, the model itself has diverged.
        if (isErrorCode(error, 'VALUES_INVALID')) {
          if (peer !== undefined) doubting.add(peer)
          if (++doubts === ATTEMPTS || (!isOwn && !this.#hasOther(doubting))) throw error
        }
        if (!(isOwn && call.trains) && attempt >= ATTEMPTS) throw error
        await clock.sleep(PAUSE, signal)
      }
    }
  }

  /** Records that the last stage has brought one of this peer's own micro-batches back. */
  returned(id: string): void {
    this.#away.delete(id)
  }

  /**
   * Runs this stage's work on another peer's micro-batch. The calls that hand it on count as the `progress` of the call
   * that brought it.
   * @returns the task's result, and the milliseconds that the micro-batch spent on links after this stage
   */
  async follow<T>(id: string, progress: CallProgress, task: () => Promise<T>): Promise<{ result: T; linkMs: number }> {
    const followed = { progress, linkMs: 0 }
    this.#followed.set(id, followed)
    try {
      return { result: await task(), linkMs: followed.linkMs }
    } finally {
      if (this.#followed.get(id) === followed) this.#followed.delete(id) // A retry may have arrived meanwhile.
    }
  }

  /** Warns that a peer has failed. Callers do so once, until that peer finishes a micro-batch again. */
  #blame(peer: PeerId, { message }: Error): void {
    const { telemetry } = this.#c
    const text = `${peer} announces ${this.#next}, but did not finish a micro-batch: ${message}`
    warn(telemetry, 'part-failed', text.replaceAll(peer, this.#c.nameOf?.(peer) ?? peer))
  }

  /** Avoids a peer whose gradient is too large to be an accident. */
  #suspect(peer: PeerId): void {
    const { reputation } = this.#c
    if (!reputation.isResting(peer)) this.#blame(peer, new Error('its gradient is far larger than usual'))
    reputation.rest(peer, SUSPECT_MS)
  }

  /** Chooses the peer to call: a host of the next stage or, after the last stage, the micro-batch's owner. */
  #choose({ owner }: { owner: PeerId }, doubting: ReadonlySet<PeerId>): PeerId | undefined {
    const { stage, hosts } = this.#c
    const next = (stage.index + 1) % stage.count
    const chosen = this.#choice.choose(hosts(next), doubting)
    if (next > 0) return chosen
    return hosts(0).includes(owner) ? owner : undefined // a dishonest caller may name anybody
  }

  #hasOther(doubting: ReadonlySet<PeerId>): boolean {
    const { stage, hosts } = this.#c
    const next = stage.index + 1
    return next < stage.count && hosts(next).some(peer => !doubting.has(peer))
  }

  /** Resolves when all stages after the first have a host, and tells the user which ones it waits for. */
  async awaitHosts(signal: AbortSignal): Promise<void> {
    await this.#awaited.complete(signal)
  }

  /** Makes a call under a deadline that counts time without progress, and records in `HostChoice` how it ended. */
  async #timed(attempt: Attempt, signal: AbortSignal): Promise<number> {
    const { clock, stage, hosts } = this.#c
    const { peer, isOwn } = attempt
    const host = { isThere: () => hosts((stage.index + 1) % stage.count).includes(peer) }
    const usual = this.#choice.deadline
    const stretched = Math.min(LONGEST_CALL, (usual * this.#lengths.most) / this.#lengths.least)
    // The deadline exceeds those of the nested calls, so that the peer just before a silent one notices it first.
    const deadline = (stage.count - stage.index) * Math.max(usual, stretched)
    const since = this.#choice.begin(peer)
    const progress = this.#calls.begin(peer)
    if (!isOwn) this.#followed.get(attempt.call.id)?.progress.count(() => progress.moved)
    const what = `a micro-batch at ${this.#c.nameOf?.(peer) ?? peer}`
    try {
      const loss = await whileThere(clock, host, signal, present =>
        settledDeadline(progress.clock, deadline, what, present, inner => this.#call(attempt, progress, inner)),
      )
      this.#choice.succeed(peer, since)
      return loss
    } catch (error) {
      if (signal.aborted) this.#choice.cancel(peer)
      else if (isErrorCode(error, 'CANCELLED') || isHarmless(error, isOwn)) this.#choice.refuse(peer, since)
      else if (this.#choice.fail(peer, since) === 1) this.#blame(peer, error as Error)
      throw error
    } finally {
      this.#calls.end(progress)
    }
  }

  async #call(
    { peer, call, activations, gradient }: Attempt,
    progress: CallProgress,
    signal: AbortSignal,
  ): Promise<number> {
    const { transport, clock, run, stage, format = 'int8' } = this.#c
    const { id, owner, trains, isExact, share, packing } = call
    const codecs = codecsOf(format, isExact)
    const shorter = activations.length < stage.activations && { values: activations.length }
    const start = clock.now()
    const channel = await transport.open(peer, STAGE_PROTOCOL.id, signal)
    const openMs = clock.now() - start
    progress.count(() => channel.bytesSent + channel.bytesReceived)
    const finish = (ms?: number) => {
      const { bytesSent, bytesReceived } = channel
      this.#tally.add(peer, { ...(ms !== undefined && { ms }), bytesSent, bytesReceived })
    }
    if (owner === transport.id) this.#away.add(id)
    try {
      const next = stage.index + 1
      const described = next < stage.count && { share, packing } // the head is at the peer whose text it is
      const message = { run, id, owner, stage: next, trains, isExact, ...shorter, ...described }
      await stageMessages.send(channel, { type: 'pass', ...message }, signal)
      await sendValues(channel, codecs.activations, activations, clock, signal)
      const bytes =
        codecs.activations.encodedLength(activations.length) + codecs.gradients.encodedLength(gradient.length)
      const { loss, busyMs: claimed = 0 } = await this.#answer(channel, progress, bytes, signal)
      if (trains) await receiveValues(channel, codecs.gradients, gradient, signal)
      if (this.#away.has(id)) throw unavailable('The micro-batch did not return to the first stage')
      const ms = clock.now() - start
      const busyMs = Math.min(claimed, ms)
      const followed = this.#watch ? undefined : this.#followed.get(id)
      if (followed) followed.linkMs = ms - busyMs
      else if (trains)
        this.#watch?.add({ share: share ?? 1, values: activations.length, linkMs: ms - busyMs, busyMs, openMs })
      finish(ms)
      channel.close().catch(error => channel.abort(error))
      return loss
    } catch (error) {
      finish()
      channel.abort(error as Error)
      throw error
    } finally {
      this.#away.delete(id)
    }
  }

  /** Waits for a call's answer. @param bytes those of the pass on one link, both ways */
  async #answer(
    channel: Channel,
    progress: CallProgress,
    bytes: number,
    signal: AbortSignal,
  ): Promise<{ loss: number; busyMs?: number | undefined }> {
    const { clock, stage } = this.#c
    // A host may lie, so its word counts only for as long as the pass can take at the least rate of progress.
    const end = clock.now() + (stage.count - stage.index) * (LONGEST_CALL + bytes / LEAST_PROGRESS)
    let claimed = 0
    progress.count(() => claimed)
    const receive = () => stageMessages.receive(channel, ['moving', 'passed', 'refused'], signal)
    let answer = await receive()
    for (; answer.type === 'moving'; answer = await receive()) {
      if (clock.now() > end) throw unavailable('The micro-batch has been on its way for too long')
      claimed += answer.bytes
    }
    if (answer.type === 'passed') return answer
    if (answer.reason === 'invalid') throw invalid('The loss of a micro-batch is not finite: lower the learning rate')
    throw new CallRefused(channel.peer, answer.reason)
  }
}

/**
 * Returns a key that groups passes of similar length and loss. The gradient of a hard example can be thousands of times
 * that of an easy one, so only similar passes are compared.
 */
function kindOf({ length }: Float32Array, loss: number): string {
  return [length, Math.min(8, Math.max(2 ** -20, loss))].map(value => Math.floor(Math.log2(value))).join()
}

/** Whether a failure says nothing against the peer: it is busy, or the peer whose text it is may be at fault. */
function isHarmless(error: unknown, isOwn: boolean): boolean {
  if (error instanceof CallRefused) return error.reason === 'busy' || !isOwn
  return isErrorCode(error, 'VALUES_INVALID') && !isOwn
}

function invalid(message: string): MurmurError {
  return new MurmurError({ code: 'VALUES_INVALID', message })
}

function unavailable(message: string): MurmurError {
  return new MurmurError({ code: 'PEER_UNREACHABLE', message })
}
