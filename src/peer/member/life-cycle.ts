import { debug } from '../../core/debug-log.ts'
import type { StateEvent, Telemetry } from '../../core/events/telemetry.ts'
import type { Status } from '../../network/membership/status.ts'

export type Phase =
  | 'starting'
  | 'joining'
  | 'joined'
  | 'waiting'
  | 'training'
  | 'replacing'
  | 'paused'
  | 'resuming'
  | 'finished'
  | 'lingering'
  | 'replacing-final'
  | 'stopping'
  | 'leaving'
  | 'stopped'

interface PhaseRow {
  /** The state that heartbeats announce. Without one, the phase announces nothing new. */
  heartbeat?: Status['state']
  /** The state that the event log gets when the phase begins. */
  event?: StateEvent['state']
  /** Whether other sites may use this site's model. A stale model is whole, but is not being averaged. @default as in the phase before */
  model?: 'absent' | 'current' | 'stale'
  next: readonly Phase[]
}

/** A heartbeat changes only when the site owes the others nothing in the former phase, so some phases share one. */
const PHASES: Record<Phase, PhaseRow> = {
  starting: { model: 'absent', next: ['joining', 'stopping'] },
  // The site looks for the swarm, and fetches its parameters.
  joining: { heartbeat: 'joining', event: 'connecting', model: 'absent', next: ['joined', 'stopping'] },
  // The site has the parameters, but must not count towards a quorum before it can train.
  joined: { heartbeat: 'joining', model: 'current', next: ['waiting', 'training', 'paused', 'finished', 'stopping'] },
  // The site waits for its quorum, and for hosts of the other shards.
  waiting: { heartbeat: 'training', model: 'current', next: ['training', 'stopping'] },
  training: {
    heartbeat: 'training',
    event: 'training',
    model: 'current',
    next: ['training', 'replacing', 'paused', 'finished', 'stopping'],
  },
  // The site takes another model. A pause cuts that short, and the run may be over by then.
  replacing: { heartbeat: 'joining', model: 'absent', next: ['training', 'paused', 'finished', 'stopping'] },
  // A volunteer's limit holds the site, which enters this phase again for each new reason.
  paused: { heartbeat: 'paused', event: 'paused', model: 'stale', next: ['paused', 'resuming', 'stopping'] },
  resuming: { heartbeat: 'joining', model: 'absent', next: ['joined', 'stopping'] },
  // The site has made its last step, but others may still need it to complete theirs.
  finished: { heartbeat: 'training', model: 'current', next: ['lingering', 'stopping'] },
  // The site waits for the others, and arrives at the final model with them.
  lingering: { heartbeat: 'lingering', event: 'lingering', model: 'current', next: ['replacing-final', 'stopping'] },
  'replacing-final': { heartbeat: 'joining', model: 'absent', next: ['lingering', 'stopping'] },
  // The site hands over the shards that no other peer has.
  stopping: { event: 'stopping', next: ['leaving'] },
  // `Membership.stop` sends the last heartbeat, and the site writes its last checkpoint.
  leaving: { model: 'absent', next: ['stopped'] },
  stopped: { event: 'stopped', next: [] },
}

/** The one owner of a training site's phase. Heartbeats, site reports, state events and the debug log all derive from its table. */
export class LifeCycle {
  readonly #telemetry: Telemetry
  readonly #watchers: ((phase: Phase) => void)[] = []
  readonly #entered = new Set<Phase>()
  #phase: Phase = 'starting'
  #model: PhaseRow['model'] = PHASES.starting.model
  #isModelFixed = false

  constructor(telemetry: Telemetry) {
    this.#telemetry = telemetry
  }

  /** @throws Error if the table lacks this transition, which is a bug of the caller */
  enter(phase: Phase, details?: Pick<StateEvent, 'detail' | 'best'>): void {
    if (!PHASES[this.#phase].next.includes(phase)) throw new Error(`A site cannot go from ${this.#phase} to ${phase}`)
    debug.state?.('phase %s', JSON.stringify({ from: this.#phase, to: phase }))
    const { event, model = this.#model } = PHASES[phase]
    this.#phase = phase
    this.#model = model
    this.#entered.add(phase)
    if (event) this.#telemetry.record({ type: 'state', state: event, ...details })
    for (const watcher of this.#watchers) watcher(phase)
  }

  /** Tells the others that this site has finished, unless they know. Call it only when no site's step needs this one any more. */
  announceFinished(): void {
    if (this.#phase !== 'lingering') this.enter('lingering')
  }

  /**
   * Records that from now on only the ending changes the model. Under masks, that can be so before a user's loop has
   * made its last step.
   */
  fixModel(): void {
    this.#isModelFixed = true
  }

  /** Adds a watcher, which is called after each transition and must not cause one. */
  watch(watcher: (phase: Phase) => void): void {
    this.#watchers.push(watcher)
  }

  hasEntered(phase: Phase): boolean {
    return this.#entered.has(phase)
  }

  get phase(): Phase {
    return this.#phase
  }

  get heartbeat(): Status['state'] | undefined {
    return PHASES[this.#phase].heartbeat
  }

  /** Whether the site has a model, current or stale. Without one its reports state no progress, so nobody follows its pace. */
  get hasModel(): boolean {
    return this.#model !== 'absent'
  }

  /** Whether others may average with this site, and fetch its parameters. */
  get isReady(): boolean {
    return this.#model === 'current'
  }

  /** Whether the site has joined and has not made its last step. */
  get isUnderWay(): boolean {
    return this.hasEntered('joined') && !this.hasFinished
  }

  get hasFinished(): boolean {
    return this.hasEntered('finished')
  }

  get isModelFixed(): boolean {
    return this.#isModelFixed
  }

  /** Whether the site could act on finding that another model prevails. */
  get mayReplaceModel(): boolean {
    return this.hasModel && !this.#isModelFixed
  }
}
