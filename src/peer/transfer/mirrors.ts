import { asError } from '../../core/errors.ts'
import type { Shard } from '../../core/model/layout.ts'
import { abortable } from '../../core/time/deadline.ts'
import type { Channel, PeerId, Transport } from '../../network/transport.ts'
import { offerOf, type ReceiverComponents, ShardReceiver } from './shard-receiver.ts'
import { STATE_PROTOCOL } from './state-protocol.ts'

interface MirrorComponents extends ReceiverComponents {
  transport: Transport
  /** Returns a shard's hash at the main source, once that is known. */
  wanted(shard: Shard): string | undefined
}

interface Mirror {
  over: AbortController
  shard?: Shard | undefined
  done?: Promise<void>
}

/**
 * Fetches the last shards of a model from further members (mirrors) while the main source sends the first, since
 * uplinks are slower than downlinks. Mirrors need no trust: the main source replaces every shard that lacks the hash of
 * its own manifest.
 */
export class Mirrors {
  readonly #c: MirrorComponents
  readonly #mirrors: Mirror[]
  readonly #claimed = new Set<Shard>()

  constructor(components: MirrorComponents, peers: readonly PeerId[]) {
    this.#c = components
    this.#mirrors = peers.map(peer => {
      const mirror: Mirror = { over: new AbortController() }
      mirror.done = this.#run(peer, mirror)
      return mirror
    })
  }

  /** Leaves a shard to the main source, which never waits for a slow mirror. */
  async reserve(shard: Shard): Promise<void> {
    this.#claimed.add(shard)
    await this.stop(this.#mirrors.filter(mirror => mirror.shard === shard))
  }

  async stop(mirrors: readonly Mirror[] = this.#mirrors): Promise<void> {
    for (const { over } of mirrors) over.abort(new Error('The rest comes from another member'))
    await Promise.all(mirrors.map(({ done }) => done))
  }

  async #run(peer: PeerId, mirror: Mirror): Promise<void> {
    const { transport, layout, wanted } = this.#c
    const receiver = new ShardReceiver(this.#c)
    const { signal } = mirror.over
    let channel: Channel | undefined
    try {
      channel = await transport.open(peer, STATE_PROTOCOL.id, signal, 4 * layout.length)
      const manifest = await receiver.ask(channel, layout.shards, signal)
      if (manifest === 'busy') return await abortable(channel.close(), signal)
      for (const shard of layout.shards.filter(each => offerOf(manifest, each)).toReversed()) {
        const fits = [undefined, offerOf(manifest, shard)!.sha256].includes(wanted(shard))
        mirror.shard = fits && !this.#claimed.has(shard) ? shard : undefined
        if (mirror.shard) this.#claimed.add(shard)
        await (mirror.shard
          ? receiver.take(channel, shard, manifest, signal)
          : receiver.decline(channel, shard, signal))
      }
      await abortable(channel.close(), signal)
    } catch (error) {
      channel?.abort(asError(error))
    }
  }
}
