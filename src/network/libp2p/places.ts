import { hostOf } from '../host.ts'

interface PlacesInit {
  total: number
  /** Places that one host may have at most. @default all, while others do not want them */
  ofHost?: number
}

interface Guest {
  host: string
  /** How much the connection is worth to this peer. Those of the least worth give way first. */
  worth(): number
  close(): void
}

/**
 * Places for inbound connections. A new one is not refused for the number of others: where there are too many, the
 * oldest of the host with the most gives its place up, among those of the least worth. A host may therefore have as
 * many as there is room for, such as a laboratory behind one address, and yet shuts nobody out.
 */
export class Places {
  /** The connections that have a place, the oldest first. */
  readonly #guests = new Set<Guest>()
  readonly #total: number
  readonly #ofHost: number

  constructor({ total, ofHost = total }: PlacesInit) {
    this.#total = total
    this.#ofHost = ofHost
  }

  /**
   * Gives a new connection a place, and closes another if there are too many.
   * @param address the IP address that the connection comes from
   * @param close closes the connection
   * @param worth says how much the connection is worth. @default all connections are worth the same
   * @returns a function to call when the connection no longer needs its place
   */
  add(address: string, close: () => void, worth = () => 0): () => void {
    const guest = { host: hostOf(address), close, worth }
    this.#guests.add(guest)
    const oldest = this.#crowd(guest)[0]
    if (oldest) {
      this.#guests.delete(oldest)
      oldest.close()
    }
    return () => this.#guests.delete(guest)
  }

  /** The connections of which one has to go; none while there is room. */
  #crowd(latest: Guest): readonly Guest[] {
    const ofHost = [...this.#guests].filter(({ host }) => host === latest.host)
    if (ofHost.length > this.#ofHost) return leastWorth(ofHost, latest)
    if (this.#guests.size <= this.#total) return []
    const byHost = Map.groupBy(leastWorth([...this.#guests], latest), ({ host }) => host)
    return [...byHost.values()].reduce((most, each) => (each.length > most.length ? each : most))
  }
}

/** Selects the connections of the least worth. The latest is spared, unless all others are worth more. */
function leastWorth(guests: readonly Guest[], latest: Guest): readonly Guest[] {
  const worths = new Map(guests.map(guest => [guest, guest.worth()]))
  const least = Math.min(...worths.values())
  const candidates = guests.filter(guest => guest !== latest && worths.get(guest) === least)
  return candidates.length > 0 ? candidates : [latest]
}
