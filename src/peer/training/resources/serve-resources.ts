import type { Clock } from '../../../core/clock.ts'
import { withDeadline } from '../../../core/deadline.ts'
import type { Random } from '../../../core/random.ts'
import type { Channel, PeerId, Transport } from '../../../network/transport.ts'
import { measureLink, ROUND_TRIPS } from './measure-link.ts'
import { type MeasuredLink, type PeerResources, RESOURCES_PROTOCOL, resourceMessages } from './resources-protocol.ts'

interface ResourceServerComponents {
  transport: Transport
  clock: Clock
  random: Random
  /** What this peer has apart from its link. */
  own(): Omit<PeerResources, 'link'>
}

/** Milliseconds to measure a link, and to answer who measures one. */
const MEASURING_MS = 5000

/** Milliseconds for which a measurement holds: whoever asks more often costs nothing more. */
const HOLDS_MS = 60_000

/** Peers that are tried: some have left, and a bootstrap node does not answer. */
const TRIED = 3

/** Measurements for others in so many milliseconds, at most. */
const MOST_SENT = { count: 8, ms: 60_000 }

const CHUNK = new Uint8Array(64 * 1024)

/** Tells whoever asks what this peer has for a model, and lets other peers measure their link to this one. */
export class ResourceServer {
  readonly #c: ResourceServerComponents
  #link: { until: number; found: Promise<MeasuredLink | null> } | undefined
  /** When it sent the bytes of a measurement, newest last. */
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

  /** The link to a random other peer. Never rejects. */
  async #measure(asker: PeerId): Promise<MeasuredLink | null> {
    const { transport, clock, random } = this.#c
    const others = transport.connected().filter(peer => peer !== asker)
    for (const peer of random.shuffle(others).slice(0, TRIED)) {
      const link = await withDeadline(clock, MEASURING_MS, `measuring the link to ${peer}`, undefined, inner =>
        measureLink({ transport, clock }, peer, inner),
      ).catch(() => null) // the next one may answer
      if (link) return link
    }
    return null
  }
}

function* chunksOf(bytes: number): Generator<Uint8Array> {
  for (let rest = bytes; rest > 0; rest -= CHUNK.length) yield CHUNK.subarray(0, rest)
}
