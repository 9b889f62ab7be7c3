import type { Random } from '../../core/math/random.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { Fault, FaultKind } from '../../experiment/faults/fault-schedule.ts'
import type { ChaosPeer, ChaosSwarm } from './chaos-swarm.ts'
import type { ShapedLinks } from './shaped-links.ts'
import type { Sites } from './sites.ts'

interface Components {
  clock: Clock
  random: Random
  links: ShapedLinks
  sites: Pick<Sites, 'cut' | 'mend'>
  swarm: ChaosSwarm
}

/** A slow peer runs only for the first `runs` of every `of` milliseconds. */
const SLOW_PEER = { runs: 50, of: 200 }

const SLOW_LINK = { latency: 150, rate: 250, loss: 0.02 }

const DAY_MS = 86_400_000

/**
 * How long to wait, in milliseconds, for the checkpoint, exchange or hand-over in which a peer is to die. After that it
 * is killed anyway.
 */
const OCCASION_MS = 60_000

/** Causes faults on a swarm. Every method resolves when the fault is over. */
export class Injector {
  readonly #c: Components

  constructor(components: Components) {
    this.#c = components
  }

  /** Causes one fault. @returns the peer that has to recover: the same one, or its replacement */
  async inject({ kind, lasts, others }: Fault, peer: ChaosPeer, signal: AbortSignal): Promise<ChaosPeer> {
    const { swarm } = this.#c
    const acts: Record<FaultKind, () => Promise<unknown>> = {
      restart: () => this.#restart(peer, lasts, signal),
      replace: () => this.#replace(peer, lasts, signal),
      'die-in-checkpoint': () => this.#dieInCheckpoint(peer, lasts, signal),
      'die-in-exchange': () => this.#dieInExchange(peer, lasts, signal),
      'die-in-hand-over': () => this.#dieInHandOver(peer, signal),
      pause: () => this.#pause(peer, lasts, signal),
      'slow-peer': () => this.#slowPeer(peer, lasts, signal),
      'slow-link': () => this.#slowLink(peer, lasts, signal),
      cut: () => this.#cut(peer, others, { bothWays: true, lasts }, signal),
      deafen: () => this.#cut(peer, others, { bothWays: false, lasts }, signal),
      'disk-full': () => this.#fillDisk(peer, lasts, signal),
      'clock-jump': () => this.#setClock(peer, lasts, signal),
      'no-bootstrap': () => this.#withoutBootstrap(lasts, signal),
    }
    await acts[kind]()
    return swarm.peers[peer.place]!
  }

  async #restart(peer: ChaosPeer, lasts: number, signal: AbortSignal): Promise<void> {
    peer.process.kill()
    await peer.process.ended
    await this.#c.clock.sleep(lasts, signal)
    await this.#c.swarm.restart(peer)
  }

  async #replace(peer: ChaosPeer, lasts: number, signal: AbortSignal): Promise<void> {
    peer.process.kill()
    await this.#c.clock.sleep(lasts, signal)
    const { swarm, random } = this.#c
    const living = swarm.peers.filter(({ process }) => !process.doomed)
    const inviter = living[random.integer(living.length)]!
    swarm.peers[peer.place] = await swarm.recruit(peer.place, inviter.place, signal)
  }

  async #dieInCheckpoint(peer: ChaosPeer, lasts: number, signal: AbortSignal): Promise<void> {
    peer.process.disturb({ dieInCheckpoint: true })
    await this.#occasion(peer.process.ended, signal)
    await this.#restart(peer, lasts, signal)
  }

  async #dieInExchange(peer: ChaosPeer, lasts: number, signal: AbortSignal): Promise<void> {
    await this.#occasion(this.#bulk(peer), signal)
    await this.#restart(peer, lasts, signal)
  }

  async #dieInHandOver(peer: ChaosPeer, signal: AbortSignal): Promise<void> {
    const { swarm } = this.#c
    const heir = await swarm.recruit(peer.place, peer.place, signal)
    await this.#occasion(this.#bulk(peer, heir), signal)
    peer.process.kill()
    swarm.peers[peer.place] = heir
  }

  async #pause({ process }: ChaosPeer, lasts: number, signal: AbortSignal): Promise<void> {
    process.signal('SIGSTOP')
    await this.#c.clock.sleep(lasts, signal)
    process.signal('SIGCONT')
  }

  async #slowPeer(peer: ChaosPeer, lasts: number, signal: AbortSignal): Promise<void> {
    const { clock } = this.#c
    for (const end = clock.now() + lasts; clock.now() < end; ) {
      await this.#pause(peer, SLOW_PEER.of - SLOW_PEER.runs, signal)
      await clock.sleep(SLOW_PEER.runs, signal)
    }
  }

  async #slowLink({ name }: ChaosPeer, lasts: number, signal: AbortSignal): Promise<void> {
    const { links, clock } = this.#c
    links.slow(name, SLOW_LINK)
    await clock.sleep(lasts, signal).finally(() => links.slow(name, undefined))
  }

  async #cut(
    { name }: ChaosPeer,
    places: readonly number[],
    { bothWays, lasts }: { bothWays: boolean; lasts: number },
    signal: AbortSignal,
  ): Promise<void> {
    const { sites, clock, swarm } = this.#c
    const others = places.map(place => swarm.peers[place]!.name)
    const cuts = others.flatMap(other => [[other, name] as const, ...(bothWays ? [[name, other] as const] : [])])
    for (const [from, to] of cuts) sites.cut(from, to)
    await clock.sleep(lasts, signal)
    for (const [from, to] of cuts) sites.mend(from, to)
  }

  async #fillDisk({ process }: ChaosPeer, lasts: number, signal: AbortSignal): Promise<void> {
    process.disturb({ diskFull: true })
    await this.#c.clock.sleep(lasts, signal)
    process.disturb({ diskFull: false })
  }

  /** Sets a peer's clock a day ahead or back while the fault lasts. */
  async #setClock({ process }: ChaosPeer, lasts: number, signal: AbortSignal): Promise<void> {
    process.disturb({ clockOffset: this.#c.random.next() < 0.5 ? DAY_MS : -DAY_MS })
    await this.#c.clock.sleep(lasts, signal)
    process.disturb({ clockOffset: 0 })
  }

  async #withoutBootstrap(lasts: number, signal: AbortSignal): Promise<void> {
    this.#c.swarm.killBootstrap()
    await this.#c.clock.sleep(lasts, signal)
    await this.#c.swarm.startBootstrap(signal)
  }

  /** Resolves when parameters are under way between a peer and any other, or a certain one. */
  #bulk({ name }: ChaosPeer, other?: ChaosPeer): Promise<void> {
    return new Promise(resolve => {
      const stop = this.#c.links.watchBulk((from, to) => {
        const ends = [from, to]
        if (!ends.includes(name) || (other && !ends.includes(other.name))) return
        stop()
        resolve()
      })
    })
  }

  async #occasion(comes: Promise<unknown>, signal: AbortSignal): Promise<void> {
    await Promise.race([comes, this.#c.clock.sleep(OCCASION_MS, signal)])
  }
}
