import { isErrorCode } from '../../core/errors.ts'
import type { Clock } from '../../core/time/clock.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import type { Fault, FaultKind } from '../../experiment/faults/fault-schedule.ts'
import type { ChildEnd } from '../../experiment/processes/child.ts'
import type { ChaosPeer, ChaosSwarm } from './chaos-swarm.ts'
import type { Injector } from './injector.ts'
import type { PeerProcess } from './peer-process.ts'

type Process = Pick<PeerProcess, 'id' | 'disconnections' | 'steppedAt'>

/** Milliseconds after its end in which a fault explains a lost connection. A stalled one is noticed within 40 seconds. */
const AFTERMATH_MS = 60_000

/**
 * Counts the connections that peers lose after a clock jump has ended. A peer that keeps reconnecting still trains and
 * averages, so it would pass for recovered.
 */
export class ClockJumps {
  readonly #faults: { kind: FaultKind; process: Process; from: number; to: number }[] = []

  /** Notes that a fault of any kind begins. @returns the function to call when it is over */
  onFault(kind: FaultKind, process: Process, clock: Pick<Clock, 'now'>): () => void {
    const fault = { kind, process, from: clock.now(), to: Infinity }
    this.#faults.push(fault)
    return () => {
      fault.to = clock.now()
    }
  }

  /** @param processes every process that the swarm has had */
  disconnections(processes: readonly Process[]): number {
    const isUnexplained = (own: Process, { peer, at }: Process['disconnections'][number]): boolean => {
      const hasJumped = this.#faults.some(
        ({ kind, process, to }) => kind === 'clock-jump' && process === own && to <= at,
      )
      const isExplained = this.#faults.some(
        ({ kind, process, from, to }) =>
          kind !== 'clock-jump' && (process === own || process.id === peer) && from <= at && at < to + AFTERMATH_MS,
      )
      // A peer that makes no further step has left, as all do at the end.
      const bothGoOn = own.steppedAt > at && processes.some(({ id, steppedAt }) => id === peer && steppedAt > at)
      return hasJumped && bothGoOn && !isExplained
    }
    return processes.flatMap(own => own.disconnections.filter(lost => isUnexplained(own, lost))).length
  }
}

interface Components {
  clock: Clock
  swarm: ChaosSwarm
  injector: Injector
  onFault(fault: Fault, peer: ChaosPeer): void
  onProblem(problem: string): void
}

/** Milliseconds without a step after which a peer that nobody disturbs counts as hit, and one whose fault is over as hung. */
const HIT_MS = 30_000
const HUNG_MS = 120_000

const WATCH_MS = 1000

/** After these faults, a peer counts as recovered only once it has also averaged with another one. */
const LINK_FAULTS: ReadonlySet<Fault['kind']> = new Set(['slow-link', 'cut', 'deafen'])

/** Lets faults happen to a swarm, each to a peer that no other fault concerns, and watches who recovers and who else is hit. */
export class Survival {
  /** Faults that happened. */
  events = 0
  /** Peers that a new one has replaced. */
  replaced = 0
  readonly problems: string[] = []
  /** Seconds from the end of each fault until its peer trained again. */
  readonly recoveries: number[] = []
  readonly clockJumps = new ClockJumps()
  readonly #c: Components
  /** Places of peers that a fault concerns, or that recover from one. */
  readonly #aimed = new Set<number>()
  #isBootstrapGone = false

  constructor(components: Components) {
    this.#c = components
  }

  /** Resolves when the last fault is over and everybody has recovered, or is given up. */
  async run(faults: readonly Fault[], signal: AbortSignal): Promise<void> {
    const { clock } = this.#c
    const over = new AbortController()
    // Watching ends by being aborted after the last fault, which is no failure.
    const watching = this.#watch(AbortSignal.any([signal, over.signal])).catch(() => {})
    const begun = clock.now()
    const under: Promise<void>[] = []
    for (const fault of faults) {
      await clock.sleep(Math.max(0, begun + fault.at - clock.now()), signal)
      under.push(this.#strike(fault, signal))
    }
    await Promise.all(under)
    over.abort()
    await watching
  }

  /** Restarts a process that ended unexpectedly, so that the others go on as before. */
  onLoss(peer: ChaosPeer, { code, signal, lastLine }: ChildEnd): void {
    const how = signal ? `was killed by ${signal}` : `exited with code ${code}: ${lastLine}`
    this.#report(`${peer.name} ${how}${this.#aimed.has(peer.place) ? ', which its fault does not explain' : ''}`)
    void this.#c.swarm.restart(peer)
  }

  async #strike(fault: Fault, signal: AbortSignal): Promise<void> {
    if (fault.kind === 'no-bootstrap') return await this.#strikeBootstrap(fault, signal)
    const peer = this.#freePeer(fault.peer)
    if (!peer) return
    this.events += 1
    this.#aimed.add(peer.place)
    this.#c.onFault(fault, peer)
    const onOver = this.clockJumps.onFault(fault.kind, peer.process, this.#c.clock)
    const survivor = await this.#c.injector.inject(fault, peer, signal)
    onOver()
    if (survivor !== peer) this.replaced += 1
    if (await this.#recovers(survivor, fault, signal)) this.#aimed.delete(peer.place)
  }

  async #strikeBootstrap(fault: Fault, signal: AbortSignal): Promise<void> {
    if (this.#isBootstrapGone) return
    this.#isBootstrapGone = true
    this.events += 1
    const [anyPeer] = this.#c.swarm.peers
    this.#c.onFault(fault, anyPeer!)
    await this.#c.injector.inject(fault, anyPeer!, signal)
    this.#isBootstrapGone = false
  }

  /** The peer at the place, or the next one that no fault concerns. */
  #freePeer(place: number): ChaosPeer | undefined {
    const { peers } = this.#c.swarm
    return [...peers.slice(place), ...peers.slice(0, place)].find(peer => !this.#aimed.has(peer.place))
  }

  async #recovers(peer: ChaosPeer, { kind }: Fault, signal: AbortSignal): Promise<boolean> {
    const { clock, swarm } = this.#c
    const since = clock.now()
    const isBack = () => {
      const { steppedAt, exchangedAt } = peer.process
      return steppedAt > since && (!LINK_FAULTS.has(kind) || exchangedAt > since)
    }
    try {
      await withDeadline(clock, HUNG_MS, 'recovering', signal, inner => swarm.until(isBack, inner))
      this.recoveries.push((clock.now() - since) / 1000)
      return true
    } catch (error) {
      if (!isErrorCode(error, 'TIMED_OUT')) throw error
      this.#report(`${peer.name} hangs: it has not recovered from ${kind} in ${HUNG_MS / 1000} s`)
      return false
    }
  }

  async #watch(signal: AbortSignal): Promise<void> {
    const { clock, swarm } = this.#c
    const reported = new Set<string>()
    for (;;) {
      await clock.sleep(WATCH_MS, signal)
      for (const { name, place, process } of swarm.peers) {
        const silent = clock.now() - process.steppedAt
        if (this.#aimed.has(place) || silent < HIT_MS || reported.has(name)) continue
        reported.add(name)
        this.#report(`${name} stalled although no fault targeted it: no step for ${Math.round(silent / 1000)} s`)
      }
    }
  }

  #report(problem: string): void {
    this.problems.push(problem)
    this.#c.onProblem(problem)
  }
}
