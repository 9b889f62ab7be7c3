import { type Random, uuid } from '../../src/core/math/random.ts'
import type { Clock } from '../../src/core/time/clock.ts'
import { deriveTransport } from '../../src/network/derived-transport.ts'
import { parseJson } from '../../src/network/messages.ts'
import type { Channel, PeerId, Transport } from '../../src/network/transport.ts'
import { deriveChannel } from '../support/derive-channel.ts'
import type { Conversation, Corpus, Piece } from './corpus.ts'
import type { Mutator } from './mutator.ts'

/** Conversations that a stranger has at once. */
const AT_ONCE = 8

/** Virtual milliseconds that a conversation lasts, at most. */
const LONGEST_MS = 20

/** Share of published messages among what a stranger says. */
const PUBLISHING = 0.3

/** Chance that a published message is changed; without any true one, a stranger would be no partner of the others. */
const LIES = 0.8

const FOREVER = new AbortController().signal
const GONE = new Error('The stranger is gone')

interface StrangerComponents {
  transport: Transport
  corpus: Corpus
  mutator: Mutator
  clock: Clock
  random: Random
  /** Called for each message that was changed. */
  onChanged(): void
}

/** Says again what real peers said, but never quite: as a caller, as one who answers, and to all. */
export class Stranger {
  readonly #c: StrangerComponents
  #sequence = 0

  constructor(components: StrangerComponents) {
    this.#c = components
  }

  /** Until `isOver`. Never rejects. */
  async run(victims: readonly PeerId[], isOver: () => boolean): Promise<void> {
    const { transport, corpus, clock, random } = this.#c
    const protocols = [...corpus.conversations.keys()]
    for (const protocol of protocols) {
      await transport.handle(protocol, channel => this.#speak(channel, this.#conversation(protocol).answered))
    }
    await transport.start()
    const talk = async () => {
      while (!isOver()) {
        if (corpus.published.size > 0 && random.next() < PUBLISHING) await this.#publish()
        else await this.#call(this.#pick(victims), this.#pick(protocols))
        await clock.sleep(random.next())
      }
    }
    await Promise.all(Array.from({ length: AT_ONCE }, talk))
  }

  async #publish(): Promise<void> {
    const { corpus, transport, mutator, random, onChanged } = this.#c
    const [topic, messages] = this.#pick([...corpus.published])
    const message = this.#newer(this.#pick(messages))
    const changes = random.next() < LIES
    await transport.publish(topic, changes ? mutator.message(message) : message)
    if (changes) onChanged()
  }

  async #call(victim: PeerId, protocol: string): Promise<void> {
    const channel = await this.#c.transport.open(victim, protocol, FOREVER).catch(() => undefined)
    if (channel) await this.#speak(channel, this.#conversation(protocol).asked)
  }

  /** Says something, and is gone soon after. What comes back is not read. */
  async #speak(channel: Channel, pieces: readonly Piece[]): Promise<void> {
    const { clock, random } = this.#c
    const gone = clock.sleep(LONGEST_MS * random.next()).then(() => channel.abort(GONE))
    await this.#say(channel, pieces).catch(() => {}) // refused, reset or too slow: that is how it should be
    await gone
  }

  /** Sends the pieces in order, of which one is changed, left out, repeated or no message at all. */
  async #say(channel: Channel, pieces: readonly Piece[]): Promise<void> {
    const { mutator, random, onChanged } = this.#c
    const changed = random.integer(pieces.length + 1)
    const ids = new Map<string, string>()
    for (const [i, piece] of pieces.entries()) {
      const { kind, bytes } =
        piece.kind === 'message' ? { kind: piece.kind, bytes: this.#renamed(piece.bytes, ids) } : piece
      if (i !== changed) await send(channel, { kind, bytes })
      else {
        onChanged()
        const draw = random.next()
        if (draw < 0.05) continue
        if (draw < 0.1) await send(channel, { kind, bytes })
        const altered = kind === 'message' ? mutator.message(bytes) : mutator.bulk(bytes)
        await send(channel, { kind: draw > 0.95 ? 'bulk' : kind, bytes: altered })
      }
    }
  }

  /** With other ids than before, or a peer would take it for a repetition. */
  #renamed(message: Uint8Array, ids: Map<string, string>): Uint8Array {
    const text = new TextDecoder().decode(message)
    const renamed = text.replace(/[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/g, id => {
      const other = ids.get(id) ?? uuid(this.#c.random)
      ids.set(id, other)
      return other
    })
    return new TextEncoder().encode(renamed)
  }

  /** A status counts only if it is newer than the one before. */
  #newer(message: Uint8Array): Uint8Array {
    const value = parseJson(message)
    if (typeof value !== 'object' || value === null || !('sequence' in value)) return message
    return new TextEncoder().encode(JSON.stringify({ ...value, sequence: this.#sequence++ }))
  }

  #conversation(protocol: string): Conversation {
    return this.#pick(this.#c.corpus.conversations.get(protocol)!)
  }

  #pick<T>(items: readonly T[]): T {
    return items[this.#c.random.integer(items.length)]!
  }
}

async function send(channel: Channel, { kind, bytes }: Piece): Promise<void> {
  if (kind === 'message') await channel.send(bytes, FOREVER)
  else await channel.sendBulk([bytes], FOREVER)
}

export type Liar = Pick<StrangerComponents, 'mutator' | 'random' | 'onChanged'>

/** Chance that a liar changes a piece. */
const LIAR_LIES = 0.2

function lie({ mutator, random, onChanged }: Liar, kind: Piece['kind'], bytes: Uint8Array): Uint8Array {
  if (random.next() >= LIAR_LIES) return bytes
  onChanged()
  return mutator[kind](bytes)
}

/** The stream of a real peer that means what it says, except for one piece in a few. */
export const lyingChannel = (channel: Channel, liar: Liar): Channel =>
  deriveChannel(channel, {
    send: (bytes, signal) => channel.send(lie(liar, 'message', bytes), signal),
    sendBulk: async (source, signal) => {
      const chunks: Uint8Array[] = []
      for await (const chunk of source) chunks.push(chunk)
      await channel.sendBulk([lie(liar, 'bulk', Buffer.concat(chunks))], signal)
    },
  })

/** The same transport, with each stream wrapped, whichever side has opened it. */
export const withChannels = (transport: Transport, wrap: (channel: Channel) => Channel): Transport => ({
  ...deriveTransport(transport, {
    handle: (protocol, handler) => transport.handle(protocol, (channel, signal) => handler(wrap(channel), signal)),
  }),
  open: async (...request) => wrap(await transport.open(...request)),
})

/** The transport of a peer that lies on all streams and topics. */
export const lying = (transport: Transport, liar: Liar): Transport => ({
  ...withChannels(transport, channel => lyingChannel(channel, liar)),
  publish: (topic, data) => transport.publish(topic, lie(liar, 'message', data)),
})
