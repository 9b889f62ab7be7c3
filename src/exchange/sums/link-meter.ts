import { lowerMedian } from '../../core/math/median.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { PeerGroup } from '../rounds/peer-group.ts'
import type { LinkRates } from './slices.ts'
import { rawWords } from './words.ts'

/** A measurement should take this long on the weakest link, within these bytes. */
const MEASUREMENT = { ms: 500, leastBytes: 128 * 1024, mostBytes: 8 * 2 ** 20 }

/**
 * The median of the last `count` measurements is used. Further ones follow every `everyMs`, or more seldom if they
 * would take more than `share` of the time.
 */
const RECENT = { count: 3, everyMs: 60_000, share: 0.02 }

const NOTHING = new Float32Array(0)

/** Measures a site's link while all members use theirs. The time of a sum would not do: it includes latency, and the others' computing. */
export class LinkMeter {
  readonly #clock: Pick<Clock, 'now'>
  readonly #mostBytes: number
  #recent: { bytes: number; idleMs: number; usualMs: number; lastMs: number }[] = []
  #measuredAt = 0

  /** @param vectorBytes the bytes of the largest sum */
  constructor(clock: Pick<Clock, 'now'>, vectorBytes: number) {
    this.#clock = clock
    this.#mostBytes = Math.min(MEASUREMENT.mostBytes, 2 * vectorBytes)
  }

  /**
   * This site's own rate, from its typical pair, and the group's weakest, from its slowest pair. A weak link slows all
   * pairs of its own site, and only one pair of every other.
   */
  get rates(): LinkRates {
    const idleMs = Math.min(...this.#recent.map(each => each.idleMs))
    const rateBy = (time: 'usualMs' | 'lastMs'): number =>
      lowerMedian(this.#recent.map(each => each.bytes / Math.max(each[time] - idleMs, each[time] / 8, 0.1)))
    return { ownRate: rateBy('usualMs'), weakestRate: rateBy('lastMs') }
  }

  get isDue(): boolean {
    const everyMs = Math.max(RECENT.everyMs, (this.#recent.at(-1)?.lastMs ?? 0) / RECENT.share)
    return this.#recent.length < RECENT.count || this.#clock.now() - this.#measuredAt > everyMs
  }

  /** Measures the link. All members must call this together. @param rate the group's rate so far */
  async measure(group: PeerGroup, rate: number): Promise<void> {
    const others = group.members.length - 1
    const bytes = Math.min(this.#mostBytes, Math.max(MEASUREMENT.leastBytes, rate * MEASUREMENT.ms))
    const filler = new Float32Array(Math.ceil(bytes / others / 4))
    const idleMs = lowerMedian(await this.#timePairs(group, NOTHING))
    const times = await this.#timePairs(group, filler)
    const measured = {
      bytes: others * filler.byteLength,
      idleMs,
      usualMs: lowerMedian(times),
      lastMs: Math.max(...times),
    }
    this.#recent = [...this.#recent, measured].slice(-RECENT.count)
    this.#measuredAt = this.#clock.now()
  }

  async #timePairs({ members, self, send, receive, all }: PeerGroup, filler: Float32Array): Promise<number[]> {
    const began = this.#clock.now()
    const times = members
      .filter(peer => peer !== self)
      .map(async peer => {
        for (const values of [filler, NOTHING])
          await all([send(peer, 'filler', values, rawWords), receive(peer, 'filler', values, rawWords)])
        return this.#clock.now() - began
      })
    await all(times)
    return await Promise.all(times)
  }
}
