import { distinctName } from '../../core/mesh/peer-name.ts'
import type { Observation } from './observation.ts'

/** The fewest characters of an id in a name. They come from its end, because all Ed25519 ids begin alike. */
const SHORTEST = 6

/** Names that are remembered; beyond it peers are called by their ids. */
const MAX_NAMES = 8192

/** What people call the peers. Untrusted input: a name that several peers have is shown with the end of each one's id. */
export class PeerNames {
  readonly #names = new Map<string, string>()
  readonly #peers = new Map<string, Set<string>>()
  /** Short ends of ids, each of one peer alone. */
  readonly #ends = new Map<string, string>()

  nameOf(peer: string): string {
    const name = this.#names.get(peer)
    if (name === undefined) return this.#endOf(peer)
    return this.#peers.get(name)!.size === 1 ? name : distinctName(name, peer)
  }

  /** Takes the names that an observation gives. */
  learn(observation: Observation): void {
    if (observation.type === 'peer') this.#call(observation.by, observation.name)
    else if (observation.type === 'status') this.#call(observation.peer, observation.name)
    else if (observation.type === 'heartbeat') {
      this.#call(observation.by, observation.status.name)
      // An observer has never heard an absent site, whose namesake would else lose its suffix.
      for (const { peer, name } of observation.status.wait?.sites ?? [])
        this.suggest(peer, name.replace(distinctName('', peer), ''))
    }
  }

  /** Suggests a name for a peer, which applies unless it has one of its own. */
  suggest(peer: string, name: string): void {
    if (!this.#names.has(peer)) this.#call(peer, name)
  }

  #call(peer: string, name: string | undefined): void {
    const before = this.#names.get(peer)
    if (name === undefined || name === before || (before === undefined && this.#names.size >= MAX_NAMES)) return
    if (before !== undefined) this.#release(before, peer)
    this.#names.set(peer, name)
    this.#peers.set(name, (this.#peers.get(name) ?? new Set()).add(peer))
  }

  /** Takes a name from a peer, and forgets it once no peer has it: a peer may take any number of names. */
  #release(name: string, peer: string): void {
    const peers = this.#peers.get(name)!
    peers.delete(peer)
    if (peers.size === 0) this.#peers.delete(name)
  }

  #endOf(peer: string): string {
    if (peer.length <= SHORTEST + 6) return peer
    for (let length = SHORTEST; length < peer.length; length++) {
      const end = `…${peer.slice(-length)}`
      const owner = this.#ends.get(end)
      if (owner === peer) return end
      if (owner !== undefined) continue
      if (this.#ends.size >= MAX_NAMES) return peer
      this.#ends.set(end, peer)
      return end
    }
    return peer
  }
}
