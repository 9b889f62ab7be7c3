import { bytesToHex, concatBytes } from '@noble/hashes/utils.js'
import * as z from 'zod'
import { decodeBase64, encodeBase64 } from '../../core/bytes/base64.ts'
import { discard } from '../../core/debug-log.ts'
import { isErrorCode, type MurmurError } from '../../core/errors.ts'
import { remember } from '../../core/math/remember.ts'
import { declareProtocol } from '../../core/mesh/protocols.ts'
import type { Clock } from '../../core/time/clock.ts'
import { abortable, withDeadline } from '../../core/time/deadline.ts'
import { deriveTransport } from '../derived-transport.ts'
import { receiveMessage, sendMessage } from '../messages.ts'
import { askOn, inTime } from '../request.ts'
import { requireAtMost } from '../topics.ts'
import { type Channel, MAX_PUBLISH_BYTES, type PeerId, type TopicValidator, type Transport } from '../transport.ts'
import { type Admitted, admittedBy, checkCredential, credentialLength, makeCredential } from './credential.ts'
import {
  type Exclusion,
  endOf,
  exclusionOf,
  isGenuine,
  type Revocations,
  resetsIn,
  revocationsSchema,
  rollbacksIn,
  rollbackTargetIn,
} from './revocations.ts'
import { isExpired, notAdmitted, requireUsable, type Ticket } from './ticket.ts'

/** The largest number of peers remembered as members. One that is forgotten must show its credential again. */
const MAX_MEMBERS = 4096

/** The pause after an introduction that got no answer doubles from the first value to the last. */
const RETRY = { firstMs: 2_000, lastMs: 60_000 }

const introduction = z.object({
  credential: z.base64().max(256).optional(),
  revocations: revocationsSchema.optional(),
})
const refusals = z.enum(['private', 'invalid', 'expired', 'revoked', 'closed'])
const answer = introduction.extend({ refused: refusals.optional() })

/**
 * The handshake of a private run, with one question and one answer. The peer that asks shows its credential, and gets
 * that of the other if it is admitted.
 */
const ACCESS_PROTOCOL = declareProtocol({
  id: '/murmuration/access/1.0.0',
  schemas: { question: introduction, answer },
  deadlineMs: 10_000,
  discloses: 'protocol',
  inSecureRun: 'allowed',
})

type Refusal = z.infer<typeof refusals>

const REASONS: Record<Refusal, string> = {
  private: 'the run is private: ask one of its members for an invitation, and copy its whole line',
  invalid: 'the invitation is not valid for this run, which may have been started anew: ask for another one',
  expired: 'the invitation has expired: ask for another one',
  revoked: 'the invitation was revoked',
  closed: 'the invitation was closed to newcomers when a site was removed: ask the organizer for the new one',
}

export interface RunAccessInit {
  revocations?: Revocations
  /** Called with each newer list of revocations. */
  onRevocations?(list: Revocations): void
  /** Called when this peer itself is revoked. */
  onExcluded?(error: MurmurError): void
}

/**
 * Lets only members of a run take part in it. A peer shows its credential once for each connection, before its first stream, and with
 * each message that it publishes, so that every member can tell whom a relayed message is from.
 */
export class RunAccess {
  readonly #clock: Clock
  #ticket: Ticket | undefined
  readonly #onRevocations: (list: Revocations) => void
  readonly #onExcluded: (error: MurmurError) => void
  #ownExclusion = (): Exclusion | undefined => undefined
  readonly #members = new Map<PeerId, Admitted & { credential: string }>()
  /** The peers to which this one has shown its credential, or is showing it. */
  readonly #introduced = new Map<PeerId, Promise<void>>()
  readonly #listeners = new Set<() => void>()
  #revocations: Revocations | undefined
  #introduceAll = () => {}

  constructor(
    { clock }: { clock: Clock },
    { revocations, onRevocations = () => {}, onExcluded = () => {} }: RunAccessInit = {},
  ) {
    this.#clock = clock
    this.#revocations = revocations
    this.#onRevocations = onRevocations
    this.#onExcluded = onExcluded
  }

  /** Whether a peer may take part in the run. In a public run, everybody may. */
  admits(peer: PeerId): boolean {
    const member = this.#members.get(peer)
    return !this.#ticket || (member !== undefined && this.#refusalOf(peer, member) === undefined)
  }

  /**
   * Takes a newer list of revocations, and passes it on. It has no effect before `guard` has been called with a ticket.
   */
  adopt(list: Revocations | undefined): void {
    const known = this.#revocations?.revoked.length ?? 0
    if (!list || !this.#ticket || list.revoked.length <= known || !isGenuine(list, this.#ticket)) return
    this.#revocations = list
    this.#onRevocations(list)
    const exclusion = this.#ownExclusion()
    if (exclusion) this.#onExcluded(excluded(exclusion))
    this.#introduced.clear()
    this.#introduceAll()
    for (const listener of this.#listeners) listener()
  }

  /** Waits for the introductions under way. @returns how many members have this peer's revocations */
  async introduced(): Promise<number> {
    return (await Promise.allSettled(this.#introduced.values())).filter(({ status }) => status === 'fulfilled').length
  }

  /**
   * Wraps a transport so that only members reach its protocols and topics. Call it once. What is handled on the
   * unwrapped transport stays open to all.
   * @param ticket this peer's ticket; undefined if the run is public, or if its inviter is yet to say that it is not
   * @throws MurmurError `NOT_ADMITTED` if the ticket has expired, is revoked or for another peer
   */
  async guard(transport: Transport, ticket: Ticket | undefined): Promise<Transport> {
    if (ticket) requireUsable(ticket, transport.id, this.#clock.date())
    this.#ticket = ticket
    if (ticket && this.#revocations && !isGenuine(this.#revocations, ticket)) this.#revocations = undefined
    this.#ownExclusion = () => ticket && exclusionOf(this.#revocations?.revoked, transport.id, admittedBy(ticket))
    const exclusion = this.#ownExclusion()
    if (exclusion) throw excluded(exclusion)
    const own = ticket && makeCredential(ticket, transport.id)
    await transport.handle(ACCESS_PROTOCOL.id, (channel, signal) => this.#answer(own, channel, signal))
    const introduce = (peer: PeerId) => this.#introduce(transport, own, peer)
    const insisting = new Map<PeerId, AbortController>()
    const insist = (peer: PeerId): void => {
      insisting.get(peer)?.abort()
      const over = new AbortController()
      insisting.set(peer, over)
      this.#untilAnswered(() => introduce(peer), over.signal).catch(discard('showing the credential'))
    }
    this.#introduceAll = () => {
      for (const peer of transport.connected()) insist(peer)
    }
    transport.watch(({ peer, connected }) => {
      if (connected) return own && insist(peer)
      this.#introduced.delete(peer)
      insisting.get(peer)?.abort()
      insisting.delete(peer)
    })
    if (own) this.#introduceAll()
    return deriveTransport(transport, {
      orders: ticket && {
        hasEnded: () => this.#revocations?.revoked.includes(endOf(ticket.run)) ?? false,
        rollbackTarget: () => rollbackTargetIn(this.#revocations, ticket.run),
        rollbacks: () => rollbacksIn(this.#revocations, ticket.run),
        resets: part => resetsIn(this.#revocations, ticket.run, part),
        isRemoved: peer =>
          exclusionOf(this.#revocations?.revoked, peer, this.#members.get(peer) ?? { serial: peer }) === 'revoked',
        watch: listener => {
          this.#listeners.add(listener)
          return () => this.#listeners.delete(listener)
        },
      },
      dial: async (address, signal) => {
        const peer = await transport.dial(address, signal)
        await abortable(introduce(peer), signal).catch((error: unknown) => {
          if (!isErrorCode(error, 'PROTOCOL_MISMATCH')) throw error // a bootstrap node admits everybody
        })
        return peer
      },
      open: async (peer, protocol, signal, expectedBytes) => {
        await abortable(introduce(peer), signal)
        return await transport.open(peer, protocol, signal, expectedBytes)
      },
      handle: (protocol, handler) =>
        transport.handle(protocol, async (channel, signal) => {
          if (!this.admits(channel.peer)) throw notAdmitted(`Peer ${channel.peer} is not a member`) // resets the stream
          await handler(channel, signal)
        }),
      publish: async (topic, data) => {
        requireAtMost(MAX_PUBLISH_BYTES, topic, data)
        await transport.publish(topic, own ? concatBytes(own, data) : data)
      },
      subscribe: (topic, validate) => transport.subscribe(topic, own ? this.#ofMembers(validate) : validate),
    })
  }

  /**
   * Wraps a validator so that it sees only members' messages. Others are dropped, and not held against the peer that
   * relayed them, which may know more or less than this one.
   */
  #ofMembers(validate: TopicValidator): TopicValidator {
    return (peer, data) => {
      const length = credentialLength(data)
      if (length === undefined || this.#judge(peer, data.subarray(0, length))) return 'ignore'
      return validate(peer, data.subarray(length))
    }
  }

  /** Checks a peer's credential, and remembers the peer if it is admitted. @returns why it is not admitted */
  #judge(peer: PeerId, credential: Uint8Array): Refusal | undefined {
    const shown = bytesToHex(credential)
    let member = this.#members.get(peer)
    if (member?.credential !== shown) {
      const admitted = checkCredential(credential, this.#ticket!, peer)
      if (!admitted) return 'invalid'
      member = { ...admitted, credential: shown }
    }
    const refusal = this.#refusalOf(peer, member)
    if (!refusal && this.#members.get(peer) !== member) remember(this.#members, peer, member, MAX_MEMBERS)
    return refusal
  }

  #refusalOf(peer: PeerId, ticket: Admitted): Refusal | undefined {
    const exclusion = exclusionOf(this.#revocations?.revoked, peer, ticket)
    return exclusion ?? (isExpired(ticket, this.#clock.date()) ? 'expired' : undefined)
  }

  /** Shows this peer's credential to another one, once for each connection. */
  #introduce(transport: Transport, own: Uint8Array | undefined, peer: PeerId): Promise<void> {
    const known = this.#introduced.get(peer)
    if (known) return known
    const shown = withDeadline(
      this.#clock,
      ACCESS_PROTOCOL.deadlineMs,
      `asking ${peer} for access`,
      undefined,
      signal => this.#ask(transport, own, peer, signal),
    )
    this.#introduced.set(peer, shown)
    shown.catch(() => {
      if (this.#introduced.get(peer) === shown) this.#introduced.delete(peer)
    })
    return shown
  }

  /**
   * Repeats an introduction until it is answered. Peers that have not seen each other's credentials exchange no
   * heartbeats, and so may never have another reason to open a stream.
   */
  async #untilAnswered(introduce: () => Promise<void>, signal: AbortSignal): Promise<void> {
    for (let pauseMs = RETRY.firstMs; ; pauseMs = Math.min(2 * pauseMs, RETRY.lastMs)) {
      try {
        return await introduce()
      } catch (error) {
        if (isErrorCode(error, 'NOT_ADMITTED') || isErrorCode(error, 'PROTOCOL_MISMATCH')) throw error
      }
      await this.#clock.sleep(pauseMs, signal, { ref: false })
    }
  }

  async #ask(transport: Transport, own: Uint8Array | undefined, peer: PeerId, signal: AbortSignal): Promise<void> {
    const channel = await transport.open(peer, ACCESS_PROTOCOL.id, signal)
    try {
      const shown = { credential: own && encodeBase64(own), revocations: this.#revocations }
      const { refused, credential, revocations } = await askOn(channel, ACCESS_PROTOCOL, shown, signal)
      if (refused) throw refusedBy(peer, refused)
      this.adopt(revocations)
      if (this.#ticket && this.#judgeText(peer, credential))
        throw notAdmitted(`Peer ${peer} is not a member of the run`)
      await channel.close()
    } catch (error) {
      channel.abort(error as Error)
      throw error
    }
  }

  async #answer(own: Uint8Array | undefined, channel: Channel, signal: AbortSignal): Promise<void> {
    const { credential, revocations } = await inTime(this.#clock, ACCESS_PROTOCOL, channel.peer, signal, inner =>
      receiveMessage(channel, introduction, inner),
    )
    this.adopt(revocations)
    const refused = this.#ticket && this.#judgeText(channel.peer, credential)
    const shown = { credential: own && encodeBase64(own), revocations: this.#revocations }
    await sendMessage(channel, refused ? { refused } : shown, signal)
  }

  #judgeText(peer: PeerId, credential: string | undefined): Refusal | undefined {
    return credential === undefined ? 'private' : this.#judge(peer, decodeBase64(credential))
  }
}

function excluded(why: Exclusion): MurmurError {
  if (why === 'closed') return notAdmitted(`This peer is not admitted: ${REASONS.closed}`)
  return notAdmitted('The run has revoked this peer or its invitation')
}

function refusedBy(peer: PeerId, reason: Refusal): MurmurError {
  return notAdmitted(`Peer ${peer} did not admit this one: ${REASONS[reason]}`, { peer, reason })
}
