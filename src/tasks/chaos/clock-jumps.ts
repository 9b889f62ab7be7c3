import type { Clock } from '../../core/time/clock.ts'
import type { FaultKind } from '../../experiment/faults/fault-schedule.ts'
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
