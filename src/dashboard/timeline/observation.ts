import type { SiteDelivery } from '../../core/events/delivery.ts'
import type { Recorded } from '../../core/events/telemetry.ts'
import type { Wait } from '../../core/events/wait.ts'
import type { Status } from '../../network/membership/status.ts'

/** What the dashboard receives: events that peers recorded, and heartbeats that they published. */
export type Observation = Recorded | Heartbeat

/** A peer's status as the dashboard received it. */
export interface Heartbeat {
  type: 'heartbeat'
  /** When the heartbeat was received, in milliseconds since the Unix epoch. */
  time: number
  by: string
  /** The peer's status. An observer adds whom the peer waits for, and now and then what it delivers. */
  status: Status & { wait?: Wait | undefined; delivery?: SiteDelivery | undefined }
}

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
