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
