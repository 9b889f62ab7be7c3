import { sum } from 'd3-array'
import { MurmurError } from '../../core/errors.ts'
import type { ExchangeEvent, Recorded, StepEvent } from '../../core/events/telemetry.ts'
import { median } from '../../core/math/median.ts'
import { readEvents } from '../../run/records/read-events.ts'

/** One peer's steps and exchanges, for a replay. */
export interface PeerTrace {
  /** The peer's id. */
  readonly peer: string
  /** When the peer began to train, in milliseconds since the Unix epoch. */
  readonly began: number
  /** Milliseconds of each step: see `duration`. */
  readonly steps: readonly number[]
  readonly exchanges: readonly ObservedExchange[]
}

/** A successful exchange, as its initiator recorded it, or an averaging round of all peers. */
export interface ObservedExchange {
  /** An id that is the same on all sides. */
  readonly id: string
  readonly kind: 'pairwise' | 'round'
  /** The partner's id. Undefined for an averaging round, which has several. */
  readonly partner: string | undefined
  readonly bytes: number
  readonly ms: number
}

/** Share of a log's lines that may be damaged: a crash leaves half a line. */
const TOLERATED_DAMAGE = 0.01
/** How the ids of averaging rounds begin, in which a peer exchanges with several others at once. */
const ROUND = 'round-'
/** Least milliseconds of a step: clocks are coarse. */
const LEAST_MS = 0.001

/**
 * Reads one peer's events.jsonl.
 * @throws MurmurError `RECORD_INVALID` if it has no step or is damaged, `STORAGE_FAILED`; the signal's reason
 */
export async function readPeerTrace(path: string, signal?: AbortSignal): Promise<PeerTrace> {
  const reader = readEvents(path, signal)
  const collector = new Collector()
  let events = 0
  for await (const event of reader) {
    events += 1
    if (!event.merged) collector.add(event)
  }
  if (reader.damaged > Math.max(1, TOLERATED_DAMAGE * events)) {
    throw unusable(path, `${reader.damaged} of ${events + reader.damaged} lines are damaged`)
  }
  const trace = collector.trace()
  if (!trace) throw unusable(path, 'it has no training step')
  return trace
}

export function unusable(path: string, why: string): MurmurError {
  return new MurmurError({
    code: 'RECORD_INVALID',
    message: `Could not replay ${path}: ${why}; expected a peer's events.jsonl or a folder of several`,
    details: { path },
  })
}

/** The time between the ends of two steps, in milliseconds. */
interface Gap {
  step: number
  /** The time that went into neither the step nor averaging rounds. */
  pause: number
  /** Whether a model was evaluated in the pause. */
  evaluated: boolean
}

class Collector {
  readonly #gaps: Gap[] = []
  readonly #exchanges: ObservedExchange[] = []
  /** The rounds since the last step, each with its bytes to all partners. */
  readonly #rounds = new Map<string, { bytes: number; ms: number }>()
  #peer: string | undefined
  #began: number | undefined
  #evaluated = false

  add(event: Recorded): void {
    this.#peer ??= event.by
    if (event.type === 'state' && event.state === 'training') this.#began ??= event.time
    else if (event.type === 'evaluation') this.#evaluated = true
    else if (event.type === 'step') this.#addStep(event)
    else if (event.type === 'exchange') this.#addExchange(event)
  }

  trace(): PeerTrace | undefined {
    if (this.#peer === undefined || this.#began === undefined || this.#gaps.length === 0) return undefined
    const pause = median(this.#gaps.flatMap(gap => (gap.evaluated ? [] : [gap.pause])))
    return {
      peer: this.#peer,
      began: this.#began,
      steps: this.#gaps.map(gap => duration(gap, pause)),
      exchanges: this.#exchanges,
    }
  }

  #addStep({ stepMs, wallMs, time }: Recorded<StepEvent>): void {
    const inRounds = sum(this.#rounds.values(), ({ ms }) => ms)
    for (const [id, { bytes, ms }] of this.#rounds) {
      this.#exchanges.push({ id, kind: 'round', partner: undefined, bytes, ms })
    }
    this.#rounds.clear()
    if (!Number.isFinite(stepMs) || !Number.isFinite(wallMs)) return
    this.#began ??= time - wallMs // the log begins in the middle of training
    this.#gaps.push({ step: stepMs, pause: Math.max(0, wallMs - stepMs - inRounds), evaluated: this.#evaluated })
    this.#evaluated = false
  }

  #addExchange({ id, role, outcome, partner, bytesSent, bytesReceived, ms }: Recorded<ExchangeEvent>): void {
    if (outcome !== 'ok' || !Number.isFinite(ms)) return
    if (id.startsWith(ROUND)) {
      this.#rounds.set(id, { bytes: (this.#rounds.get(id)?.bytes ?? 0) + bytesSent, ms })
    } else if (role === 'initiator') {
      this.#exchanges.push({ id, kind: 'pairwise', partner, bytes: bytesSent + bytesReceived, ms })
    }
  }
}

/**
 * The duration of a step's replay: the step itself and the pause before it, in which snapshots were taken, deltas applied and
 * messages passed between threads, none of which takes virtual time by itself. Rounds, and waiting for other peers in them, are
 * left out: the simulator models them. If a model was evaluated in the pause, the peer's median pause replaces it, because an
 * evaluation takes no virtual time.
 */
function duration({ step, pause, evaluated }: Gap, usual: number): number {
  return Math.max(LEAST_MS, step + (evaluated ? usual : pause))
}
