import type { Random } from '../../../core/math/random.ts'
import type { Clock } from '../../../core/time/clock.ts'
import { withDeadline } from '../../../core/time/deadline.ts'
import type { Channel, PeerId, Transport } from '../../../network/transport.ts'
import { measureLink, ROUND_TRIPS } from './measure-link.ts'
import { type MeasuredLink, type PeerResources, RESOURCES_PROTOCOL, resourceMessages } from './resources-protocol.ts'

interface ResourceServerComponents {
  transport: Transport
  clock: Clock
  random: Random
  /** Returns this peer's memory and speed. */
  own(): Omit<PeerResources, 'link'>
}

/** The milliseconds allowed for measuring a link, and for answering a peer that measures one. */
const MEASURING_MS = 5000

/** The milliseconds for which a measurement is reused, so that asking more often costs nothing more. */
const HOLDS_MS = 60_000

/** The number of peers that are tried for a measurement: some have left, and a bootstrap node does not answer. */
const TRIED = 3

/** The most measurements that this peer serves for others within `ms`. */
const MOST_SENT = { count: 8, ms: 60_000 }

const CHUNK = new Uint8Array(64 * 1024)

/**
 * Tells whoever asks, such as `murmur plan`, this peer's memory, speed and link, and lets other peers measure their
 * link to this one.
 */
export class ResourceServer {
  readonly #c: ResourceServerComponents
  #link: { until: number; found: Promise<MeasuredLink | null> } | undefined
  /** The times at which this peer sent the bytes of a measurement, newest last. */
  #sent: readonly number[] = []

  constructor(components: ResourceServerComponents) {
    this.#c = components
  }

  async start(): Promise<void> {
    await this.#c.transport.handle(RESOURCES_PROTOCOL.id, async (channel, signal) => {
      const ms = (1 + TRIED) * MEASURING_MS
      await withDeadline(this.#c.clock, ms, "reporting this peer's resources", signal, inner =>
        this.#answer(channel, inner),
      )
    })
  }

  async #answer(channel: Channel, signal: AbortSignal): Promise<void> {
    const first = await resourceMessages.receive(channel, ['ask', 'echo'], signal)
    if (first.type === 'echo') return await this.#echo(channel, first.bytes, signal)
    const link = await this.#linkFor(channel.peer)
    await resourceMessages.send(channel, { type: 'resources', ...this.#c.own(), link }, signal)
  }

  /** Answers all messages of a measurement. */
  async #echo(channel: Channel, first: number, signal: AbortSignal): Promise<void> {
    for (let asked = first, i = 0; i <= ROUND_TRIPS; i++) {
      const bytes = asked > 0 && this.#maySend() ? asked : 0
      await resourceMessages.send(channel, { type: 'echo', bytes }, signal)
      if (asked > 0) return await channel.sendBulk(chunksOf(bytes), signal)
      asked = (await resourceMessages.receive(channel, ['echo'], signal)).bytes
    }
  }

  #maySend(): boolean {
    const now = this.#c.clock.now()
    this.#sent = this.#sent.filter(at => at > now - MOST_SENT.ms)
    if (this.#sent.length >= MOST_SENT.count) return false
    this.#sent = [...this.#sent, now]
    return true
  }

  #linkFor(asker: PeerId): Promise<MeasuredLink | null> {
    const now = this.#c.clock.now()
    if (!this.#link || this.#link.until <= now) this.#link = { until: now + HOLDS_MS, found: this.#measure(asker) }
    return this.#link.found
  }

  /** Measures the link to a random peer other than the asker. Never rejects. */
  async #measure(asker: PeerId): Promise<MeasuredLink | null> {
    const { transport, clock, random } = this.#c
    const others = transport.connected().filter(peer => peer !== asker)
    for (const peer of random.shuffle(others).slice(0, TRIED)) {
      // A failed measurement does not matter, since the next peer may answer.
      const link = await withDeadline(clock, MEASURING_MS, `measuring the link to ${peer}`, undefined, inner =>
        measureLink({ transport, clock }, peer, inner),
      ).catch(() => null)
      if (link) return link
    }
    return null
  }
}

function* chunksOf(bytes: number): Generator<Uint8Array> {
  for (let rest = bytes; rest > 0; rest -= CHUNK.length) yield CHUNK.subarray(0, rest)
}
