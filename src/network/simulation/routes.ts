import type { Wire } from '../local-stream.ts'
import { pairName } from '../local-transport.ts'
import type { PeerId } from '../transport.ts'

/** The peers along a connection, with both of its ends. */
export type Route = readonly PeerId[]

export const hopsOf = (route: Route): [PeerId, PeerId][] => route.slice(1).map((to, i) => [route[i]!, to])

/** The connections that members relay. A route outlasts its connection, since the last bytes still take it. */
export class Routes {
  readonly #routes = new Map<string, Route>()

  /** The route between two peers; undefined for a direct connection. */
  get(from: PeerId, to: PeerId): Route | undefined {
    const route = this.#routes.size > 0 ? this.#routes.get(pairName(from, to)) : undefined // asked for every message
    return route?.[0] === from ? route : route?.toReversed()
  }

  set(a: PeerId, b: PeerId, route: Route | undefined): void {
    if (route) this.#routes.set(pairName(a, b), route)
    else this.#routes.delete(pairName(a, b))
  }

  /** The ends of all routes, or of those that pass between two peers. */
  ends(hop?: [PeerId, PeerId]): [PeerId, PeerId][] {
    const passes = (route: Route): boolean => !hop || hopsOf(route).some(each => each.every(peer => hop.includes(peer)))
    return [...this.#routes.values()].filter(passes).map(route => [route[0]!, route.at(-1)!])
  }
}

/** Joins two wires into one, whose bytes take the bandwidth of both. */
export function chained(first: Wire, second: Wire): Wire {
  return {
    buffer: first.buffer,
    carry: (bytes, arrive) => first.carry(bytes, () => second.carry(bytes, arrive)),
    carryEnd: arrive => first.carryEnd(() => second.carryEnd(arrive)),
    drop() {
      first.drop()
      second.drop()
    },
    carryReset: arrive => first.carryReset(() => second.carryReset(arrive)),
  }
}
