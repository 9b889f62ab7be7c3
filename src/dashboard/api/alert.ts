export type AlertKind =
  | 'loss-stagnating'
  | 'loss-diverged'
  | 'loss-spike'
  | 'served-badly'
  | 'overfitting'
  | 'staleness-high'
  | 'exchange-success-low'
  | 'round-trip-slow'
  | 'memory-high'
  | 'peer-lost'
  | 'peer-warning'

/** A condition that needs attention. It stands as long as its reason does. */
export interface Alert {
  /**
   * Identifies one occurrence by its kind, its peer and `since`. A peer that is lost a second time raises another
   * alert.
   */
  id: string
  kind: AlertKind
  level: 'warning' | 'critical'
  /** The peer concerned; null for the swarm. */
  peer: string | null
  /** One sentence, with the figure and the threshold. */
  message: string
  value: number
  threshold: number
  /** When a lost peer was last seen; for other kinds the beginning of the five seconds in which the condition began. */
  since: number
}

/** An alert that may no longer stand. */
export interface PastAlert extends Alert {
  /** When the alert's reason ended, to within five seconds; null while it stands. */
  until: number | null
}

/** `GET /api/alerts?at=<ms>`: the alerts raised up to a moment (the latest without `at`), newest first, at most 256. */
export interface AlertHistory {
  time: number
  alerts: readonly PastAlert[]
}

/** When alerts are raised. docs/reference/dashboard.md has the reasons for the defaults. */
export interface AlertThresholds {
  /** The greatest staleness, in local steps. It is the run's own bound where the specification has one. */
  staleness: number
  /** Share of the recent exchanges that must succeed, in [0, 1]. */
  exchangeSuccess: number
  roundTripMs: number
  /** Share of memory in use, in [0, 1]. */
  memory: number
  /** The loss stagnates unless it falls by this share from the third quarter of the run so far to the last. */
  lossProgress: number
}
