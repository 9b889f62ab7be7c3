import * as z from 'zod'
import { asError, MurmurError } from '../../core/errors.ts'
import { declareProtocol } from '../../core/mesh/protocols.ts'
import type { Clock } from '../../core/time/clock.ts'
import { receiveMessage, sendMessage } from '../../network/messages.ts'
import type { Channel, PeerId } from '../../network/transport.ts'

const ping = z.object({
  type: z.literal('ping'),
  run: z.string().max(128),
  time: z.number(),
})
const pong = z.object({ type: z.literal('pong'), echo: z.number(), time: z.number() })

/** Says that the last fragment of a window has arrived. */
const receipt = z.object({ type: z.literal('receipt'), id: z.int().min(0), index: z.int().min(0) })

const verdictOutcome = z.enum(['ok', 'too-stale', 'too-far', 'invalid', 'not-finite'])

export const isVerdictOutcome = (outcome: string): outcome is Verdict['outcome'] =>
  verdictOutcome.safeParse(outcome).success

/** Says what became of a publication. */
const verdict = z.object({
  type: z.literal('verdict'),
  id: z.int().min(0),
  shard: z.string().max(128),
  start: z.int().min(0),
  outcome: verdictOutcome,
  /** How much of the publication the defence against Byzantine peers let through. */
  weight: z.number().min(0).max(1),
})

/** Says what weight the staleness policy gives a publication, before that is mixed. A weight of 0 refuses it. */
const damping = z.object({
  type: z.literal('damping'),
  shard: z.string().max(128),
  start: z.int().min(0),
  sequence: z.int().min(1),
  weight: z.number().min(0).max(1),
})

export type Receipt = z.infer<typeof receipt>
export type Verdict = z.infer<typeof verdict>
export type DampingMessage = z.infer<typeof damping>
export type LinkMessage = Receipt | Verdict | DampingMessage

const message = z.discriminatedUnion('type', [ping, pong, receipt, verdict, damping])

/**
 * Two neighbours under `fragments` hold one stream, on which both send the same messages. Each begins with a ping, once it has
 * subscribed to the other's topic. No parameters travel here.
 */
export const LINK_PROTOCOL = declareProtocol({
  id: '/murmuration/neighbour/2.0.0',
  schemas: { message },
  deadlineMs: 60_000,
  discloses: 'protocol',
  inSecureRun: 'refused',
  isEssential: true,
})

/** Clocks drift, and stop while a machine sleeps, so they are compared again after so many milliseconds. */
const PING_MS = 10_000

/** A neighbour that leaves so many messages unread loses its link. */
const MOST_UNSENT = 256

interface LinkListener {
  onReady(): void
  onMessage(message: LinkMessage): void
}

/** The stream to a neighbour. It carries receipts, damping and verdicts, and compares the two clocks, which gives a publication its age. */
export class Link {
  readonly peer: PeerId
  readonly openedAt: number
  /** Whether the neighbour has answered a ping, and thus hears what this peer publishes. False again once the link has ended. */
  isReady = false
  /** The time of the neighbour's first ping, on its clock. What it read before may be of a model that it has since replaced. */
  since = Infinity
  /** The time from the reading of the neighbour's latest publication to its arrival. */
  travelMs = 0
  readonly #channel: Channel
  readonly #clock: Clock
  readonly #run: string
  readonly #closed = new AbortController()
  /** This peer's clock minus the neighbour's lies in this interval. */
  #offset = { least: 0, most: 0 }
  #pingedAt = -Infinity
  #awaitsPong = false
  #sending = Promise.resolve()
  #unsent = 0
  #reports = 0

  constructor(channel: Channel, clock: Clock, run: string) {
    this.peer = channel.peer
    this.openedAt = clock.now()
    this.#channel = channel
    this.#clock = clock
    this.#run = run
  }

  /** Reads the neighbour's messages until the link ends. @throws the error that ended it */
  async listen(listener: LinkListener): Promise<never> {
    try {
      this.renew()
      for (;;) {
        const received = await receiveMessage(this.#channel, message, this.#closed.signal)
        if (received.type === 'ping') this.#onPing(received)
        else if (received.type === 'pong') this.#onPong(received, listener)
        else listener.onMessage(received)
      }
    } catch (error) {
      this.close(asError(error))
      throw error
    }
  }

  /** Compares the clocks again if that is due, and ends a link whose neighbour no longer answers. */
  renew(): void {
    const time = this.#clock.now()
    if (time - this.#pingedAt < (this.#awaitsPong ? LINK_PROTOCOL.deadlineMs : PING_MS)) return
    if (this.#awaitsPong) {
      this.close(new MurmurError({ code: 'TIMED_OUT', message: `Peer ${this.peer} does not answer` }))
      return
    }
    this.#pingedAt = time
    this.#awaitsPong = true
    this.send({ type: 'ping', run: this.#run, time })
  }

  /** Translates a past time on the neighbour's clock to this peer's. The error is at most half of a round trip. */
  localTime(time: number): number {
    return Math.min(this.#clock.now(), time + (this.#offset.least + this.#offset.most) / 2)
  }

  /** Half of the shortest round trip to the neighbour. */
  get oneWayMs(): number {
    return (this.#offset.most - this.#offset.least) / 2
  }

  /**
   * Counts a verdict or a lost publication, and returns whether it may be logged. Each of this peer's publications
   * explains one of both, and more could fill the log.
   */
  mayReport(publications: number): boolean {
    return ++this.#reports <= 2 * (publications + 1)
  }

  /** Queues a message and returns at once. A message that cannot be sent ends the link. */
  send(content: z.infer<typeof message>): void {
    if (++this.#unsent > MOST_UNSENT)
      this.close(new MurmurError({ code: 'CHANNEL_BROKEN', message: `Peer ${this.peer} reads no messages` }))
    if (this.#closed.signal.aborted) return
    this.#sending = this.#sending
      .then(() => sendMessage(this.#channel, content, this.#closed.signal))
      .then(
        () => void this.#unsent--,
        error => this.close(asError(error)),
      )
  }

  close(reason: Error): void {
    if (this.#closed.signal.aborted) return
    this.isReady = false
    this.#closed.abort(reason)
    this.#channel.abort(reason)
  }

  #onPing({ run, time }: z.infer<typeof ping>): void {
    if (run !== this.#run) throw new MurmurError({ code: 'RUN_MISMATCH', message: `Peer ${this.peer} has another run` })
    const now = this.#clock.now()
    if (!this.isReady) this.#offset = { least: now - time, most: now - time }
    this.since = Math.min(this.since, time)
    this.send({ type: 'pong', echo: time, time: now })
  }

  /**
   * Narrows the interval of the clocks' offset, unless a clock has shifted. The neighbour read its clock between the
   * ping and now.
   */
  #onPong({ echo, time }: z.infer<typeof pong>, listener: LinkListener): void {
    if (!this.#awaitsPong || echo !== this.#pingedAt || this.#closed.signal.aborted) return
    this.#awaitsPong = false
    const found = { least: echo - time, most: this.#clock.now() - time }
    const both = { least: Math.max(found.least, this.#offset.least), most: Math.min(found.most, this.#offset.most) }
    this.#offset = this.isReady && both.least <= both.most ? both : found
    if (this.isReady) return
    this.isReady = true
    listener.onReady()
  }
}
