import type { IncidentMark } from '../api/curves.ts'
import type { Observation } from './observation.ts'

/** The most marks of each kind, so that restarts displace no rollback. */
const MOST_MARKS = 128

/** Milliseconds within which several peers record one incident. */
const TOGETHER_MS = 15_000

/** The incidents that the charts mark. */
export class IncidentMarks {
  readonly all: IncidentMark[] = []

  add(observation: Observation): void {
    if (observation.type !== 'incident') return
    const { kind, agoMs = 0 } = observation
    const time = observation.time - agoMs
    const same = this.all.filter(mark => mark.kind === kind)
    if (same.some(mark => Math.abs(mark.time - time) < TOGETHER_MS)) return
    if (same.length === MOST_MARKS) this.all.splice(this.all.indexOf(same[0]!), 1)
    this.all.push({ kind, time })
  }
}
