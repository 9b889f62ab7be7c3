import type { Observation } from './observation.ts'

/** Observations that can be read again, in the order in which the timeline received them: that of their times, except late ones. */
export interface ObservationLog<Position> {
  /** The position before the first observation that is still held. */
  readonly begin: Position
  /** Whether nothing was dropped so far. */
  readonly whole: boolean
  /** Whether what comes after the position is still held. */
  holds(position: Position): boolean
  /** Yields the observations from a position on and up to a time, in batches. */
  read(from: Position, until: number, signal: AbortSignal): AsyncGenerator<ReadBatch<Position>>
}

interface ReadBatch<Position> {
  observations: readonly Observation[]
  /** The position after the batch's last observation. */
  position: Position
}
