import { mean } from 'd3-array'
import type { Recorded } from '../../core/events/telemetry.ts'
import { median } from '../../core/math/median.ts'
import type { Clock } from '../../core/time/clock.ts'
import { type Child, type ChildEnd, spawnMurmur } from '../../experiment/processes/child.ts'
import type { Callers } from './callers.ts'
import type { InnerFault, Notice } from './peer-faults.ts'

interface Components {
  clock: Clock
  callers: Callers
}

/** What a process uses at one moment. */
export interface Usage extends Omit<Extract<Notice, { type: 'usage' }>, 'type'> {
  /** Milliseconds since the process began. */
  at: number
}

/** What peers print; a bootstrap node prints its addresses, then who comes and goes. */
type Line = Recorded | { type: 'listening'; invitations: string[] } | { addresses?: string[] }

const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js'
const COMPANION = new URL(`./peer-faults.${extension}`, import.meta.url)

/** One process of a swarm that is to be disturbed, with what it has done and used so far. */
export class PeerProcess {
  readonly ended: Promise<ChildEnd>
  /** Addresses with which others join the run through it. */
  readonly invitations = Promise.withResolvers<readonly string[]>()
  readonly usage: Usage[] = []
  readonly exchanges: Record<string, number> = {}
  /** The peers to which the process has lost its connection, by their ids. */
  readonly disconnections: { peer: string; at: number }[] = []
  /** The process's peer id, once it is on the network. */
  id: string | undefined
  /** When the process last ended a step, and (in the next field) an exchange with another peer. */
  steppedAt = Number.NEGATIVE_INFINITY
  exchangedAt = Number.NEGATIVE_INFINITY
  /** Whether the process is meant to end, so that its end is no loss. */
  doomed = false
  readonly #clock: Clock
  readonly #child: Child
  readonly #began: number
  #tokensPerStep = 0
  #steps = 0
  /** Steps whose work would outlive this process: they are in a checkpoint, or other peers have a share of them. */
  #durableSteps = 0

  constructor({ clock, callers }: Components, name: string, args: readonly string[], launcher: readonly string[]) {
    this.#clock = clock
    this.#began = clock.now()
    const onMessage = (message: unknown) => {
      const notice = message as Notice
      if (notice.type === 'dials') callers.announce(notice.from, name)
      else this.usage.push({ ...notice, at: clock.now() - this.#began })
    }
    const companion = { url: COMPANION, onMessage }
    const debug = { area: 'murmur:connection', onLine: (line: string) => this.#onConnectionLog(line) }
    this.#child = spawnMurmur(args, line => this.#onLine(line as Line), { companion, debug, launcher })
    this.ended = this.#child.ended
    // Nobody may be waiting for the invitations. Whoever is still gets the rejection.
    this.invitations.promise.catch(() => {})
    void this.ended.then(({ lastLine }) => this.invitations.reject(new Error(lastLine)))
  }

  get tokens(): number {
    return this.#tokensPerStep * this.#steps
  }

  get processorMs(): number {
    return this.usage.at(-1)?.processorMs ?? 0
  }

  /** Ends the process at once. Its work since the last checkpoint or exchange is lost. */
  kill(): void {
    this.doomed = true
    this.#child.kill('SIGKILL')
  }

  /** Takes the steps that were lost with a killed process out of its useful work. */
  forgetLost(): void {
    this.#steps = this.#durableSteps
  }

  signal(signal: 'SIGSTOP' | 'SIGCONT' | 'SIGINT'): void {
    if (signal === 'SIGINT') this.doomed = true
    this.#child.kill(signal)
  }

  disturb(fault: InnerFault): void {
    if ('dieInCheckpoint' in fault) this.doomed = true
    this.#child.send(fault)
  }

  #onLine(line: Line): void {
    if (!('type' in line)) {
      if (line.addresses) this.invitations.resolve(line.addresses)
    } else if (line.type === 'listening') this.invitations.resolve(line.invitations)
    else if (line.type === 'trainer') this.#tokensPerStep = line.tokensPerStep
    else if (line.type === 'checkpoint') this.#durableSteps = this.#steps
    else if (line.type === 'exchange') this.#onExchange(line)
    else if (line.type === 'step') {
      this.#steps += 1
      this.steppedAt = this.#clock.now()
    }
  }

  #onConnectionLog(line: string): void {
    this.id ??= /starting as (\w+)/.exec(line)?.[1]
    const peer = /(\w+) disconnected/.exec(line)?.[1]
    if (peer) this.disconnections.push({ peer, at: this.#clock.now() })
  }

  #onExchange({ outcome, role }: Extract<Recorded, { type: 'exchange' }>): void {
    if (role === 'initiator') this.exchanges[outcome] = (this.exchanges[outcome] ?? 0) + 1
    if (outcome !== 'ok') return
    this.#durableSteps = this.#steps
    this.exchangedAt = this.#clock.now()
  }
}

/** What the processes of a swarm hold, and how it grows. Medians over the processes. */
export interface ResourceTrend {
  /** How long the processes were watched after their first minute. */
  minutes: number
  /**
   * How many processes count: those watched for at least two minutes, and for half as long as the longest-lived one.
   */
  processes: number
  /** Resident bytes of the process. Systems also take back what a process seldom uses. */
  memory: Trend
  /** Bytes that the main thread's JavaScript uses. */
  heap: Trend
  /** Timers, sockets, pipes and whatever else keeps a process busy. */
  handles: Trend
  connections: Trend
}

interface Trend {
  /** The median over the watched time. The last value would mislead, since a process that ends closes what it has. */
  value: number
  /** The growth per hour, fitted by least squares over the watched time. */
  perHour: number
}

/** The milliseconds in which a process fills its caches. It must then be watched for at least `LEAST_MS`. */
const WARM_UP_MS = 60_000
const LEAST_MS = 120_000

/** Summarises the processes' use of resources. Returns undefined if no process has lived long enough. */
export function resourceTrend(histories: readonly (readonly Usage[])[]): ResourceTrend | undefined {
  const warm = histories.map(history => history.filter(({ at }) => at >= WARM_UP_MS))
  // Beside those that lived long, the others would only add noise.
  const least = Math.max(LEAST_MS, Math.max(...warm.map(span)) / 2)
  const watched = warm.filter(history => span(history) >= least)
  if (watched.length === 0) return undefined
  const trendOf = (pick: (usage: Usage) => number): Trend => ({
    value: median(watched.map(history => median(history.map(pick)))),
    perHour: median(watched.map(history => 3_600_000 * slope(history.map(usage => [usage.at, pick(usage)])))),
  })
  return {
    minutes: median(watched.map(span)) / 60_000,
    processes: watched.length,
    memory: trendOf(({ resident }) => resident),
    heap: trendOf(({ heap }) => heap),
    handles: trendOf(({ handles }) => handles),
    connections: trendOf(({ connections }) => connections),
  }
}

const span = (history: readonly Usage[]) => (history.at(-1)?.at ?? 0) - (history[0]?.at ?? 0)

/** Returns the slope of the least-squares line through the points. */
function slope(points: readonly (readonly [x: number, y: number])[]): number {
  const meanX = mean(points, ([x]) => x) ?? 0
  const meanY = mean(points, ([, y]) => y) ?? 0
  const covariance = points.reduce((sum, [x, y]) => sum + (x - meanX) * (y - meanY), 0)
  return covariance / points.reduce((sum, [x]) => sum + (x - meanX) ** 2, 0)
}
