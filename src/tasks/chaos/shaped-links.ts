import type { Random } from '../../core/math/random.ts'
import type { Clock } from '../../core/time/clock.ts'

/** How a link is worse than the loopback interface. */
export interface LinkQuality {
  /** The one-way latency, in milliseconds. */
  latency: number
  /** The bandwidth, in bytes per millisecond. */
  rate: number
  /** The share of packets that are lost. TCP sends them again, so that loss is delay. */
  loss: number
}

interface Components {
  clock: Clock
  random: Random
}

const PACKET_BYTES = 1460

/** Milliseconds after which Linux sends a lost packet again, at the least. */
const RETRANSMISSION_MS = 200

/** Pieces of this size or more are taken for parameters. Heartbeats and requests come in smaller ones. */
const BULK_BYTES = 12 * 1024

/** The links between the processes of a swarm as they are now: every piece of data waits here for as long as its link takes. */
export class ShapedLinks {
  readonly #components: Components
  readonly #slow = new Map<string, LinkQuality>()
  /**
   * The links that carry nothing from one process to another: how often each was cut, and a promise for its mending.
   */
  readonly #cut = new Map<string, { times: number; mended: PromiseWithResolvers<void> }>()
  readonly #watchers = new Set<(from: string, to: string) => void>()

  constructor(components: Components) {
    this.#components = components
  }

  /** Slows all links of a process in both directions, or restores them if `quality` is undefined. */
  slow(name: string, quality: LinkQuality | undefined): void {
    if (quality) this.#slow.set(name, quality)
    else this.#slow.delete(name)
  }

  /** Holds back what one process sends to another, until `mend` has been called as often as this. */
  cut(from: string, to: string): void {
    const link = linkName(from, to)
    const cut = this.#cut.get(link) ?? { times: 0, mended: Promise.withResolvers<void>() }
    cut.times += 1
    this.#cut.set(link, cut)
  }

  mend(from: string, to: string): void {
    const link = linkName(from, to)
    const cut = this.#cut.get(link)
    if (!cut || --cut.times > 0) return
    this.#cut.delete(link)
    cut.mended.resolve()
  }

  /** Calls back for every piece of parameters under way. Returns a function that ends it. */
  watchBulk(watcher: (from: string, to: string) => void): () => void {
    this.#watchers.add(watcher)
    return () => void this.#watchers.delete(watcher)
  }

  /** Resolves when the bytes have arrived. Rejects with the signal's reason. */
  async carry(from: string, to: string, bytes: number, signal: AbortSignal): Promise<void> {
    if (bytes >= BULK_BYTES) for (const watcher of this.#watchers) watcher(from, to)
    for (const quality of [this.#slow.get(from), this.#slow.get(to)]) {
      if (quality) await this.#components.clock.sleep(this.#delay(quality, bytes), signal)
    }
    const link = linkName(from, to)
    for (let cut = this.#cut.get(link); cut; cut = this.#cut.get(link))
      await Promise.race([cut.mended.promise, fired(signal)])
  }

  #delay({ latency, rate, loss }: LinkQuality, bytes: number): number {
    const anyLost = 1 - (1 - loss) ** Math.ceil(bytes / PACKET_BYTES)
    const again = this.#components.random.next() < anyLost ? RETRANSMISSION_MS + 2 * latency : 0
    return latency + bytes / rate + again
  }
}

const linkName = (from: string, to: string) => `${from} ${to}`

function fired(signal: AbortSignal): Promise<never> {
  return new Promise((_, reject) => {
    if (signal.aborted) reject(signal.reason)
    else signal.addEventListener('abort', () => reject(signal.reason), { once: true })
  })
}
