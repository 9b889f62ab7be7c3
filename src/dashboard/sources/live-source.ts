import type { Recorded } from '../../core/events/telemetry.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { RecordSink } from '../../run/records/recorder.ts'
import type { SourceInfo } from '../api/run.ts'
import { MemoryLog, type MemoryPosition } from '../timeline/memory-log.ts'
import type { Heartbeat, Observation } from '../timeline/observation.ts'
import { Timeline } from '../timeline/timeline.ts'
import { standingAlerts, viewContext } from '../view/swarm-state.ts'
import type { ShownSpecification } from './shown-specification.ts'
import type { Source } from './source.ts'

export interface LiveSourceInit {
  kind: 'status' | 'local'
  /** A name for where the observations come from. */
  name: string
  run?: string
  specification?: ShownSpecification
  /** The directory in which the run is recorded, and a function that gives the command to show it from there. */
  directory?: string
  reopen?(directory: string): string
  /** Observations kept to look back at, in at most 1 KiB each on average. Must be >= 4096. @default 65,536 */
  capacity?: number
}

const KEYFRAMES_IN_CAPACITY = 32

/** A source for what arrives once, as it happens: events of this command's own peers, and heartbeats of others. */
export class LiveSource implements Source, RecordSink {
  readonly #clock: Clock
  readonly #init: LiveSourceInit
  readonly #log: MemoryLog
  readonly timeline: Timeline<MemoryPosition>
  readonly indexed = 1
  readonly provisional = undefined
  readonly abandoned = false
  #ended = false
  #received = false
  #directory: string | undefined
  run: string | undefined
  specification: ShownSpecification | undefined
  /** The address of the chat page. Set it once a peer of this command answers. */
  chat: string | undefined
  /** The link by which browsers join. Set it once they can. */
  joinUrl: string | undefined
  comparison: string | undefined
  hasBootstrapNode = false

  constructor({ clock }: { clock: Clock }, init: LiveSourceInit) {
    const capacity = init.capacity ?? 65_536
    this.#clock = clock
    this.#init = init
    this.#log = new MemoryLog(capacity)
    this.timeline = new Timeline(this.#log, {
      keyframeEvery: capacity / KEYFRAMES_IN_CAPACITY,
      alertsAt: (swarm, at) => standingAlerts(swarm, at, viewContext(this)),
    })
    this.#directory = init.directory
    this.run = init.run
    this.specification = init.specification
  }

  get live(): boolean {
    return !this.#ended
  }

  get title(): string {
    return this.#init.name
  }

  get reopen(): string | undefined {
    return this.#directory && this.#init.reopen?.(this.#directory)
  }

  nameOf(peer: string): string {
    return this.timeline.names.nameOf(peer)
  }

  sources(): SourceInfo[] {
    const state = this.#ended ? 'ended' : this.#received ? 'following' : 'connecting'
    return [{ kind: this.#init.kind, name: this.#init.name, state, problem: null, damaged: 0 }]
  }

  /** Adds the run, once it is known. */
  describe({
    run,
    specification,
    directory,
  }: {
    run: string
    specification: ShownSpecification
    directory?: string
  }): void {
    this.#directory = directory
    this.run = run
    this.specification = specification
  }

  write(event: Recorded): void {
    this.#add(event)
  }

  receive(peer: string, status: Heartbeat['status']): void {
    this.#add({ type: 'heartbeat', time: this.#clock.date(), by: peer, status })
  }

  /** Marks the source as ended. Call it when nothing more will come. */
  end(): void {
    this.#ended = true
  }

  async start(): Promise<void> {}

  async stop(): Promise<void> {
    this.end()
  }

  #add(observation: Observation): void {
    this.#received = true
    const kept = this.#log.append(observation)
    this.timeline.add([kept], this.#log.end, 1)
  }
}
