import { MurmurError } from '../../../core/errors.ts'
import { warn } from '../../../core/events/telemetry.ts'
import { lowerMedian, median } from '../../../core/math/median.ts'
import { isExpert } from '../../../core/model/shard-layout.ts'
import type { PeerId } from '../../../network/transport.ts'
import { MISSED_STEPS, newestFirst, type ShardState, standsIn } from '../../../run/checkpoint/shard-claims.ts'
import type { EndingActions } from '../../member/ending.ts'
import type { RunProgress } from '../../progress/run-progress.ts'
import { oversizedExperts } from '../../transfer/expert-size.ts'
import { fetchShardVector } from '../../transfer/fetch-shard-vector.ts'
import type { ShardWatch } from './shard-watch.ts'
import type { SplitComponents } from './split-components.ts'

export interface RecoveryComponents
  extends SplitComponents,
    Pick<EndingActions, 'setAside'>,
    Pick<RunProgress, 'pace' | 'roster' | 'common'> {}

/** How a peer came to the run: see `PeerInit`. */
export interface Arrival {
  introducer?: PeerId | undefined
  joins?: boolean | undefined
  isFounding?: boolean | undefined
}

/**
 * Finds the values from which a peer goes on with each stage, slice or expert that it hosts: those of another host, or
 * else the newer of its own checkpoint and a member's copy. Without any, it waits. Initial values replace trained ones
 * only by the organizer's order.
 */
export class ShardRecovery {
  readonly #c: RecoveryComponents
  readonly #watch: ShardWatch
  readonly #arrival: Arrival

  constructor(components: RecoveryComponents, watch: ShardWatch, arrival: Arrival) {
    this.#arrival = arrival
    this.#c = components
    this.#watch = watch
  }

  /**
   * Loads the values of all hosted shards into the trainer, which must be idle.
   * @param follow catches up with the shards that others host too, and returns the names of those that it took
   * @returns whether parameters were replaced
   * @throws MurmurError `STATE_UNAVAILABLE` if the run is ended during a wait; the signal's reason
   */
  async run(follow: () => Promise<readonly string[]>, signal: AbortSignal): Promise<boolean> {
    const { parts, member } = this.#c
    const names = parts.names.filter(name => member.hosts.includes(name))
    const isShared = (name: string): boolean => member.membership.hosts(name).length > 0
    if (names.some(name => !isShared(name) || parts.orders(name) > 0)) await this.#watch.survey(names, signal)
    await this.#awaitSuccessors(names, signal)
    const before = new Map(names.map(name => [name, parts.own(name)]))
    await this.#setAside(names.filter(name => (before.get(name)?.version ?? Infinity) < parts.known(name).version))
    const { step } = member.progress
    const trunkSteps = step + parts.trunkLead
    const taken = member.hosting.experts || names.every(isShared) ? await follow() : []
    const newTrunkSteps = Math.max(trunkSteps, member.progress.step)
    const untaken = (name: string): ShardState | undefined =>
      this.#isReplicated(name) && member.progress.step > step ? parts.own(name) : before.get(name)
    const states = new Map(names.map(name => [name, taken.includes(name) ? this.#ofHosts(name) : untaken(name)]))
    try {
      for (const [name, state] of states) states.set(name, await this.#recover(name, state, signal))
    } finally {
      this.#watch.tell([], [])
      await this.#goOnFrom(states, newTrunkSteps)
    }
    return taken.length > 0 || names.some(name => states.get(name) !== before.get(name))
  }

  /**
   * Whether averaging these values with the shard's other hosts would set most of them back.
   * @param isArriving whether the peer has yet to average with them. It then believes the further half: the hosts of a stage
   * share its micro-batches, so one that has served few holds more steps than it counts.
   */
  lagsHosts(name: string, own: ShardState | undefined, isArriving = false): boolean {
    const {
      parts,
      member: { membership },
    } = this.#c
    const hosts = membership.hosts(name).filter(peer => (parts.heldBy(peer, name)?.version ?? 0) === own?.version)
    if (!own || hosts.length === 0 || this.#isReplicated(name)) return false
    const counts = hosts.map(peer => membership.get(peer)!.step)
    const steps = isArriving && !isExpert(name) ? median(counts) : lowerMedian(counts)
    return steps - own.steps > MISSED_STEPS || !standsIn(own, { ...own, steps })
  }

  /** Whether a shard's hosts share a replica of it, which holds the steps of all, however few one has made itself. */
  #isReplicated(name: string): boolean {
    return this.#c.common.isReplicated && !isExpert(name)
  }

  /** Waits briefly for the heartbeat of a host that, as members say, has trained on in this peer's absence. */
  async #awaitSuccessors(names: readonly string[], signal: AbortSignal): Promise<void> {
    const { parts, member, clock, transport, specification } = this.#c
    const isUnheard = (name: string): boolean => {
      const { host, steps } = parts.known(name)
      return (
        host?.peer !== transport.id &&
        steps > (parts.own(name)?.steps ?? Infinity) &&
        member.membership.hosts(name).length === 0
      )
    }
    const { interval, timeout } = specification.heartbeat
    for (const end = clock.now() + 1000 * timeout; names.some(isUnheard) && clock.now() < end; )
      await clock.sleep(500 * interval, signal)
  }

  /**
   * Records the recovered states, and sets the peer's step to that of its least trained shard, which so makes up what
   * it has missed. A paced site stays at its step, with the others.
   */
  async #goOnFrom(states: ReadonlyMap<string, ShardState | undefined>, trunkSteps: number): Promise<void> {
    const { parts, member, trainer, pace, roster } = this.#c
    const least = Math.min(...states.values().map(state => state?.steps ?? member.progress.step))
    const step = pace.mode === 'paced' && roster.followed().length > 0 ? member.progress.step : least
    if (step !== member.progress.step) await trainer.restore({ ...(await trainer.save()), step })
    member.moveTo(step)
    for (const [name, state] of states) if (state) parts.hold(name, state)
    if (member.hosting.experts) parts.trunkLead = Math.max(0, trunkSteps - step)
  }

  /** Returns the version and steps of a shard that has just been downloaded from its other hosts. */
  #ofHosts(name: string): ShardState {
    const {
      parts,
      member: { membership, progress },
    } = this.#c
    const hosts = membership.hosts(name)
    const versions = hosts.flatMap(peer => parts.heldBy(peer, name)?.version ?? [])
    // The step that came with the download may be the trunk's.
    const steps = isExpert(name) ? lowerMedian(hosts.map(peer => membership.get(peer)!.step)) : Infinity
    return { version: Math.min(parts.known(name).version, ...versions), steps: Math.min(progress.step, steps) }
  }

  /**
   * Returns the state from which a shard goes on. It fetches newer values if there are any, and waits if it has none.
   */
  async #recover(name: string, own: ShardState | undefined, signal: AbortSignal): Promise<ShardState> {
    const { parts, member, clock, transport, telemetry, specification } = this.#c
    for (;;) {
      const isHosted = member.membership.hosts(name).length > 0
      const current = own && own.version >= parts.known(name).version ? own : undefined
      if (current && isHosted && !this.lagsHosts(name, current, true)) return current
      if (isHosted) await this.#watch.survey([name], signal)
      if (!own && !this.#isTrained(name)) return { version: 0, steps: 0 }
      const found = (await this.#takeNewer(name, current, signal)) ?? current
      if (found) return found
      if (!own && this.#hasNotBegun) return { version: 0, steps: 0 }
      if (parts.mayReset(name) && !isHosted) {
        warn(
          telemetry,
          'part-lost',
          `${name} begins anew by the organizer's order, without its ${parts.known(name).steps} steps`,
        )
        return { version: parts.orders(name), steps: 0 }
      }
      if (transport.orders?.hasEnded())
        throw new MurmurError({ code: 'STATE_UNAVAILABLE', message: `The run has ended, and no member has ${name}` })
      if (!isHosted) this.#watch.tell([name], [name])
      await clock.sleep(1000 * specification.heartbeat.interval, signal)
      await this.#watch.survey([name], signal)
    }
  }

  /**
   * Whether a shard has been trained. Any peer's step shows that, since training begins only when every shard has a
   * host.
   */
  #isTrained(name: string): boolean {
    const { parts, member, specification } = this.#c
    const steps = [member.progress, ...member.membership.peers()].map(({ step }) => step)
    return Boolean(specification.round) || [parts.known(name).steps, ...steps].some(step => step > 0)
  }

  /**
   * Whether the run has not begun, whatever others claim. Any member can claim steps, and that must hold up neither the
   * founder of a new run, nor a peer whose inviter waits to begin.
   */
  get #hasNotBegun(): boolean {
    const { member, specification, parts } = this.#c
    const { introducer, joins, isFounding = !joins } = this.#arrival
    if (specification.round || member.progress.step > 0 || parts.names.some(name => parts.orders(name) > 0))
      return false
    if (!introducer) return isFounding
    const inviter = member.membership.get(introducer)
    return inviter?.state === 'training' && inviter.step === 0
  }

  async #takeNewer(name: string, own: ShardState | undefined, signal: AbortSignal): Promise<ShardState | undefined> {
    const { parts, member, roster, telemetry } = this.#c
    const isHost = (peer: PeerId): boolean => member.membership.hosts(name).includes(peer)
    const holders = parts.holders(name).filter(held => !own || newestFirst(held, own) < 0)
    for (const { peer, version } of holders) {
      const detail = `${name} from ${isHost(peer) ? '' : 'the copy at '}${roster.named(peer).name}`
      telemetry.record({ type: 'state', state: 'fetching', detail })
      const steps = await this.#take(name, peer, signal)
      if (steps !== undefined) return { version, steps }
    }
    return undefined
  }

  /** Puts a peer's values of a shard into the trainer. Returns their steps, or undefined if that failed. */
  async #take(name: string, peer: PeerId, signal: AbortSignal): Promise<number | undefined> {
    const { parts, member, trainer, transport, common } = this.#c
    // If a fetch fails, the caller tries the next holder, and later asks again.
    const copy = await (peer === transport.id
      ? member.hosting.kept?.read(name)
      : fetchShardVector(this.#c, parts.layouts.get(name)!, [peer], signal).catch(() => signal.throwIfAborted()))
    if (!copy) return undefined
    const { parameters, step } = await trainer.save()
    parameters.set(copy.parameters, member.shards.find(shard => shard.name === name)!.offset)
    if (oversizedExperts(member.layout, parameters).length > 0) return undefined
    await trainer.adopt(parameters, step)
    const logs = 'logs' in copy ? copy.logs : undefined
    if (this.#isReplicated(name)) await common.onAdopted({ parameters, step, origin: { logs } })
    return copy.steps
  }

  /** Saves this peer's model and warns, before shards that the organizer has reset are replaced. */
  async #setAside(reset: readonly string[]): Promise<void> {
    if (reset.length === 0) return
    const { setAside, trainer, telemetry } = this.#c
    const path = await setAside(await trainer.save(), 'own-model')
    const message = `The organizer has reset ${reset.join(', ')}, so this peer takes the new version`
    warn(telemetry, 'work-given-up', `${message}. Its former one ${path ? `is in ${path}` : 'could not be saved'}`)
  }
}
