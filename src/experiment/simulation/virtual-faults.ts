import type { VirtualTime } from '../../core/time/virtual-time.ts'
import type { DisturbedLinks } from '../../network/simulation/disturbed-links.ts'
import type { SimulatedNetwork } from '../../network/simulation/simulated-network.ts'
import type { Fault, FaultKind } from '../faults/fault-schedule.ts'
import type { VirtualPeer } from './virtual-peer.ts'

interface Components {
  time: VirtualTime
  network: SimulatedNetwork
  links: DisturbedLinks
  /** All peers, which faults name by their index. */
  peers: readonly VirtualPeer[]
  kill(peer: VirtualPeer): void
  /** Starts a peer that was killed. With an `introducer` it joins as a new peer, and otherwise it resumes. */
  start(peer: VirtualPeer, introducer?: VirtualPeer): void
}

const SLOW_LINK = { latency: 150, limit: 250 }
const DAY_MS = 86_400_000

/** The milliseconds between two checks of whether a peer sends parameters, which `BULK_BYTES` tells from heartbeats. */
const LOOK_MS = 20
const BULK_BYTES = 4096

/**
 * Injects the faults of `murmur chaos` into a simulation, in virtual time. `no-bootstrap` does nothing, since the
 * simulated network has no bootstrap node.
 */
export class VirtualFaults {
  readonly #c: Components
  /** The time until which each peer is the target of a fault. */
  readonly #aimed = new Map<VirtualPeer, number>()

  constructor(components: Components) {
    this.#c = components
  }

  /** Schedules faults, whose times count from this call. */
  plan(faults: readonly Fault[]): void {
    const { time } = this.#c
    const begun = time.now()
    for (const fault of faults) time.schedule(begun + fault.at, () => this.#strike(fault))
  }

  #strike(fault: Fault): void {
    const peer = this.#freePeer(fault.peer)
    if (!peer) return
    this.#aimed.set(peer, this.#c.time.now() + fault.lasts)
    this.#cause(fault, peer)
  }

  /** Returns the peer at this index, or the next one that is up and not the target of a fault. */
  #freePeer(place: number): VirtualPeer | undefined {
    const { peers, time } = this.#c
    const isFree = (peer: VirtualPeer) => peer.isUp && (this.#aimed.get(peer) ?? 0) <= time.now()
    return [...peers.slice(place), ...peers.slice(0, place)].find(isFree)
  }

  #cause({ kind, lasts, others }: Fault, peer: VirtualPeer): void {
    const { links, peers } = this.#c
    const { id } = peer
    const distant = others.map(place => peers[place]!.id)
    const causes: Record<FaultKind, () => void> = {
      restart: () => this.#restart(peer, lasts),
      replace: () => this.#replace(peer, lasts),
      'die-in-checkpoint': () => {
        peer.beforeCheckpoint = () => this.#restart(peer, lasts)
      },
      'die-in-exchange': () => this.#whenSending(peer, () => this.#restart(peer, lasts)),
      'die-in-hand-over': () => this.#dieInHandOver(peer, lasts),
      pause: () => links.pause(id, lasts),
      'slow-peer': () => this.#slowDown(peer, lasts),
      'slow-link': () => links.slow(id, SLOW_LINK, lasts),
      cut: () => {
        for (const other of distant) {
          links.hold(id, other, lasts)
          links.hold(other, id, lasts)
        }
      },
      deafen: () => {
        for (const other of distant) links.hold(other, id, lasts)
      },
      'disk-full': () =>
        this.#during(lasts, isOver => {
          peer.isDiskFull = !isOver
        }),
      'clock-jump': () =>
        this.#during(lasts, isOver => {
          peer.clockOffset = isOver ? 0 : DAY_MS
        }),
      'no-bootstrap': () => {},
    }
    causes[kind]()
  }

  #during(ms: number, set: (isOver: boolean) => void): void {
    set(false)
    this.#after(ms, () => set(true))
  }

  #after(ms: number, task: () => void): void {
    this.#c.time.schedule(this.#c.time.now() + ms, task)
  }

  #restart(peer: VirtualPeer, lasts: number): void {
    this.#c.kill(peer)
    this.#after(lasts, () => this.#c.start(peer))
  }

  #replace(peer: VirtualPeer, lasts: number): void {
    this.#c.kill(peer)
    this.#after(lasts, () => this.#c.start(peer, this.#inviter(peer)))
  }

  /** Replaces a peer with a new one, and kills the peer that invited it while that one sends the parameters. */
  #dieInHandOver(peer: VirtualPeer, lasts: number): void {
    const inviter = this.#inviter(peer)
    if (!inviter) return
    this.#c.kill(peer)
    this.#c.start(peer, inviter)
    this.#whenSending(inviter, () => this.#restart(inviter, lasts))
  }

  /** Returns the next peer that is up; undefined if no other is. */
  #inviter(peer: VirtualPeer): VirtualPeer | undefined {
    const { peers } = this.#c
    const place = peers.indexOf(peer)
    return [...peers.slice(place + 1), ...peers.slice(0, place)].find(({ isUp }) => isUp)
  }

  /** Pauses a peer for 150 of every 200 ms. */
  #slowDown({ id }: VirtualPeer, lasts: number): void {
    for (let at = 0; at < lasts; at += 200) this.#after(at, () => this.#c.links.pause(id, 150))
  }

  #whenSending(peer: VirtualPeer, task: () => void): void {
    const sent = () => this.#c.network.traffic(peer.id).streams.sent
    const before = sent()
    const look = () => {
      if (!peer.isUp) return
      if (sent() - before > BULK_BYTES) task()
      else this.#after(LOOK_MS, look)
    }
    look()
  }
}
