import type { Observation } from './observation.ts'

/** Peers remembered, four times as many as are shown: a malicious peer could invent any number. */
const MAX_PEERS = 16_384

/** Tracks which peers report the exchanges that they initiate, since their partners' reports of those are duplicates. */
export class ExchangeReporters {
  readonly #seen = new Set<string>()
  readonly #recording = new Set<string>()

  note(observation: Observation): void {
    const { by } = observation
    remember(this.#seen, by)
    if (observation.type !== 'heartbeat') remember(this.#recording, by)
  }

  /** Whether the dashboard has a peer's own records, not only its heartbeats. */
  records(peer: string): boolean {
    return this.#recording.has(peer)
  }

  /** Whether the dashboard has a peer's records or heartbeats, not only what others recorded of it. */
  hears(peer: string): boolean {
    return this.#seen.has(peer)
  }
}

function remember(peers: Set<string>, peer: string): void {
  if (peers.size < MAX_PEERS) peers.add(peer)
}
