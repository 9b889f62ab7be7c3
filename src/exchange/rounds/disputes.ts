import * as z from 'zod'
import { warn } from '../../core/events/telemetry.ts'
import { remember } from '../../core/math/remember.ts'
import { declareTopic } from '../../core/mesh/protocols.ts'
import { parseJson } from '../../network/messages.ts'
import type { PeerId, TopicValidator } from '../../network/transport.ts'
import type { AveragerComponents } from '../averager.ts'
import { type Dispute, leftOut, unexplained } from './dispute.ts'

/** Milliseconds in which all others that are held up say by whom, once one has complained. */
const HEARING_MS = 2000

/** Milliseconds for which a peer is left out that held up the others: doubled each time. */
const REST = { first: 300_000, longest: 3_600_000 }

/** Milliseconds after which disputes are told again, and in which a newcomer believes how old they are. */
const REPEAT_MS = 20_000
const NEWCOMER_MS = 3 * REPEAT_MS

/** The most disputes that one peer may have open at a time. */
const MOST_OF_ONE = 8
const MOST_REMEMBERED = 4096

/** The round of a dispute that is about a peer's values, not its speed. */
const BEFORE_ROUNDS = 0

const complaint = z.object({
  version: z.literal(1),
  accused: z.string().max(128),
  round: z.int().min(0),
  done: z.int().min(0),
  /** Milliseconds for which the two cannot be in one group, and how many of them have passed. */
  ms: z.number().min(0),
  ago: z.number().min(0),
})

const DISPUTES_TOPIC = declareTopic({
  name: 'disputes',
  segment: 'murmuration',
  schemas: { complaint },
  discloses: 'protocol',
  inSecureRun: 'allowed',
})

/**
 * The topic of complaints. Each protocol with averaging rounds has its own: the run, followed by that protocol's id.
 */
export const disputesTopic = (run: string, protocol: string): string =>
  DISPUTES_TOPIC.idIn(run) + protocol.replace('/murmuration', '')

interface Known extends Dispute {
  begun: number
  ms: number
  /** Whether the accuser has finished a round since. */
  isConfirmed?: boolean
}

type DisputesComponents = Pick<AveragerComponents, 'transport' | 'clock' | 'telemetry' | 'reputation'> & {
  /** The other peers whose complaints count. */
  others(): readonly PeerId[]
}

export interface DisputesInit {
  topic: string
  /** Called when another peer complains, since this one may have to as well. */
  onComplaint(): void
}

/**
 * Decides who is left out of averaging rounds because it held up others, although it answers. Complaints are published,
 * so all hear the same, and come to the same group without asking each other.
 */
export class Disputes {
  readonly #components: DisputesComponents
  readonly #init: DisputesInit
  /** Complaints of a hearing that is not over. */
  #heard: Known[] = []
  #open: Known[] = []
  /** How often each peer was accused. */
  readonly #times = new Map<PeerId, number>()
  #started = 0
  #told = 0

  constructor(components: DisputesComponents, init: DisputesInit) {
    this.#components = components
    this.#init = init
  }

  async start(): Promise<void> {
    this.#started = this.#components.clock.now()
    await this.#components.transport.subscribe(this.#init.topic, this.#receive)
  }

  /** Tells all that a peer holds this one up. */
  complain(subject: Omit<Dispute, 'accuser'>): void {
    const ms = Math.min(REST.longest, REST.first * 2 ** (this.#times.get(subject.accused) ?? 0))
    const dispute = { ...subject, accuser: this.#components.transport.id, begun: this.#components.clock.now(), ms }
    if (this.#note(dispute)) this.#publish(dispute)
  }

  /**
   * Tells all that this peer will not be in a group with these, and waits until they have heard it. Leaving them out alone would not do:
   * a round needs all members to agree on the group.
   */
  async refuse(peers: readonly PeerId[], signal: AbortSignal): Promise<void> {
    if (peers.length === 0) return
    const { clock, transport } = this.#components
    for (const accused of peers) this.complain({ accused, round: BEFORE_ROUNDS, done: 0 })
    await clock.sleep(HEARING_MS / 2, signal)
    // The first complaint may have overtaken the status that makes this peer a member.
    for (const dispute of this.#heard) if (dispute.accuser === transport.id) this.#publish(dispute)
    await clock.sleep(HEARING_MS, signal)
  }

  /** Tells newcomers of disputes that are still open. */
  repeat(): void {
    const { clock, transport } = this.#components
    const now = clock.now()
    if (this.#open.length === 0 || now - this.#told < REPEAT_MS) return
    this.#told = now
    for (const dispute of this.#open) {
      // A dispute is not repeated near its end, so that the others forget it at the same time.
      if (dispute.accuser === transport.id && dispute.begun + dispute.ms - now > REPEAT_MS) this.#publish(dispute)
    }
  }

  /**
   * Records that these peers have finished a round, so that their complaints hold even when they have gone. The
   * complaint of a peer that has finished none holds only while it stays.
   */
  confirm(members: readonly PeerId[]): void {
    for (const dispute of this.#open) dispute.isConfirmed ||= members.includes(dispute.accuser)
  }

  /** Selects the other peers with which this one can be in a group; none if it is left out itself. */
  without(others: readonly PeerId[]): readonly PeerId[] {
    this.#decide()
    if (this.#open.length === 0) return others
    const members = new Set([...others, this.#components.transport.id])
    const counts = ({ accuser, accused, isConfirmed }: Known) =>
      members.has(accused) && (isConfirmed || members.has(accuser))
    const out = leftOut(this.#open.filter(counts))
    return out.has(this.#components.transport.id) ? [] : others.filter(peer => !out.has(peer))
  }

  /** Ends a hearing when it is time, and disputes that are old. */
  #decide(): void {
    const now = this.#components.clock.now()
    this.#open = this.#open.filter(({ begun, ms }) => begun + ms > now)
    const [first] = this.#heard
    if (!first || now < first.begun + HEARING_MS) return
    const heard = this.#heard.splice(0)
    const certain = unexplained(heard)
    const out = leftOut([...this.#open, ...certain])
    // Complaints about a peer that is left out anyway were true, whatever it said.
    const begun = heard.filter(dispute => certain.includes(dispute) || out.has(dispute.accused))
    for (const dispute of begun) this.#begin(dispute)
    for (const peer of new Set(begun.map(({ accused }) => accused))) this.#count(peer)
  }

  #count(accused: PeerId): void {
    remember(this.#times, accused, (this.#times.get(accused) ?? 0) + 1, MOST_REMEMBERED)
  }

  #begin(dispute: Known): void {
    const { transport, reputation, telemetry } = this.#components
    const { accuser, accused, ms } = dispute
    this.#open.push(dispute)
    if (accuser !== transport.id || dispute.round === BEFORE_ROUNDS) return
    reputation.failed(accused, 0)
    warn(telemetry, 'slowest-peer', `Peer ${accused} stalled a round, and is excluded from rounds for ${ms / 1000} s`)
  }

  /** Adds a complaint to the current hearing. @returns whether it is new, and within its accuser's limit */
  #note(dispute: Known): boolean {
    const ofAccuser = [...this.#heard, ...this.#open].filter(({ accuser }) => accuser === dispute.accuser)
    if (ofAccuser.length >= MOST_OF_ONE || ofAccuser.some(({ accused }) => accused === dispute.accused)) return false
    this.#heard.push(dispute)
    return true
  }

  readonly #receive: TopicValidator = (accuser, data) => {
    const { clock, transport, others } = this.#components
    const said = complaint.safeParse(parseJson(data))
    if (!said.success) return 'reject'
    const { accused, round, done, ago } = said.data
    const members = [transport.id, ...others()]
    if (!members.includes(accuser) || !members.includes(accused)) return 'accept'
    const ms = Math.min(REST.longest, Math.max(REST.first, said.data.ms))
    const now = clock.now()
    const begun = now - this.#started < NEWCOMER_MS ? now - ago : now
    if (this.#note({ accuser, accused, round, done, begun, ms })) this.#init.onComplaint()
    return 'accept'
  }

  #publish({ accused, round, done, begun, ms }: Known): void {
    const { transport, clock } = this.#components
    const ago = clock.now() - begun
    const message = new TextEncoder().encode(JSON.stringify({ version: 1, accused, round, done, ms, ago }))
    transport.publish(this.#init.topic, message).catch(() => {}) // it is told again
  }
}
