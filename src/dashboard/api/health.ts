/** One verdict on a swarm at a moment: what the page, `murmur status` and the progress views show first. */
export interface Health {
  /**
   * `waiting`: no peer trains yet, or all are paused. `warning` and `critical`: the level of the weightiest alert. `finished` and `stopped`: all
   * peers have ended, after the last step or before.
   */
  level: 'waiting' | 'healthy' | 'warning' | 'critical' | 'finished' | 'stopped'
  /**
   * The verdict for people, such as "Healthy" or "2 peers lost at {since}". Readers put the time of `since`, in their
   * own time zone, in the place of `{since}`. The reasons are the `alerts` beside it, the weightiest first.
   */
  sentence: string
  /** When this state began; null where the sentence has no `{since}`. */
  since: number | null
}
