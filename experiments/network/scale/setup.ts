export interface Setup {
  peers: number
  scope: 'swarm' | 'neighbours'
  /** Seconds between heartbeats. */
  interval: number
  /** Seconds measured, once all peers have joined. */
  seconds: number
}

/** One peer's figures, by name and unit. */
export type Cost = Record<string, number>

/** Each peer makes a step a second, and initiates an exchange after this many. */
export const EXCHANGE_EVERY = 5
