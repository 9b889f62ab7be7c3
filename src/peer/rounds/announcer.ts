import * as z from 'zod'
import { decodeBase64, encodeBase64 } from '../../core/bytes/base64.ts'
import { discard } from '../../core/debug-log.ts'
import { MurmurError } from '../../core/errors.ts'
import { PEER_NAME } from '../../core/mesh/peer-name.ts'
import { declareProtocol } from '../../core/mesh/protocols.ts'
import type { Clock } from '../../core/time/clock.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import { Semaphore } from '../../core/time/semaphore.ts'
import { checkCredential, makeCredential } from '../../network/access/credential.ts'
import { exclusionOf } from '../../network/access/revocations.ts'
import { isSignedBy } from '../../network/access/signatures.ts'
import {
  decodeTicket,
  encodeTicket,
  isExpired,
  notAdmitted,
  requireUsable,
  ticketForOne,
} from '../../network/access/ticket.ts'
import { statusTopic } from '../../network/membership/membership.ts'
import { receiveMessage, sendMessage } from '../../network/messages.ts'
import { relaysOf } from '../../network/reach.ts'
import { askOn, request, serve } from '../../network/request.ts'
import type { Channel, PeerId, Transport } from '../../network/transport.ts'
import type { RunPaths } from '../../run/checkpoint/run-directory.ts'
import { plainAddressOf } from '../connection/known-members.ts'
import { type Departure, departure } from '../member/site-report.ts'
import { isGenuineDeparture, signDeparture } from '../sites/departure.ts'
import { hasLeft } from '../sites/left-file.ts'
import {
  type KnownAnnouncement,
  MOST_ANNOUNCED_BYTES,
  readAnnouncement,
  saveAnnouncement,
  verified,
} from './announcement.ts'
import {
  forgetEnrolledSite,
  hasDeparted,
  noteEnrolledSite,
  readEnrolledSites,
  readMetSites,
  readRemoved,
} from './enrolled-sites.ts'
import { type Enrolment, readAdmission, saveAdmission } from './enrolment.ts'
import { MOST_NAMED_SITES, type SiteResult, type SiteState, siteResult, siteState } from './site-state.ts'

/**
 * The milliseconds between two looks at the directory and the connections, after which a site is asked again, and of
 * the longest pause between two dials.
 */
const MS = { look: 500, again: 60_000, redial: 30_000 }

/** The most sites that are dialled, at two addresses each. The others hear the announcement from these. */
const MOST_DIALLED = 32

/** What a site says about itself with each question and answer. */
const card = z.object({
  credential: z.base64().max(256),
  /** The site's name. Like `state`, it is absent from a command that only visits. */
  name: z.string().regex(PEER_NAME).optional(),
  address: z.string().max(512).optional(),
  relayed: z.string().max(512).optional(),
  state: siteState.optional(),
  finished: siteResult.optional(),
  /** Sites that have left, perhaps this one. The organizer is rarely there when one leaves, so the others pass it on. */
  departures: z.array(departure).max(MOST_NAMED_SITES).optional(),
  /** The sequence number of the site's announcement, whose signature follows. */
  sequence: z.int().min(0),
  signature: z.base64().max(88).optional(),
})
const question = card.extend({ wantsTicket: z.string().max(32).optional() })
const answer = z.union([
  /** A refusal. It carries the key's signature if a holder of the key answers, since any other member could lie. */
  z.object({ refused: z.base64().max(88) }),
  card.extend({ bytes: z.int().min(1).max(MOST_ANNOUNCED_BYTES).optional(), ticket: z.string().max(256).optional() }),
])

/** One question, one answer, and the announcement if the asking site lacks it. Each side shows its credential. */
const ANNOUNCEMENT_PROTOCOL = declareProtocol({
  id: '/murmuration/announcement/1.0.0',
  schemas: { question, answer },
  deadlineMs: 20_000,
  discloses: 'protocol',
  inSecureRun: 'allowed',
})

type Card = z.output<typeof card>

const removal = (peer: PeerId): string => `murmuration removed 1\n${peer}`

export interface AnnouncerInit {
  paths: RunPaths
  enrolment: Enrolment
  /** The site's name. Undefined for a command that only visits: it is not listed as a site, and takes no ticket. */
  name?: string | undefined
  /** The directory's own site, which a visitor may meet, but must not list among the others. @default the transport's id */
  self?: PeerId | undefined
  /** Returns the site's state. It is asked twice a second. @default ready */
  state?(): SiteState
  finished?: SiteResult | undefined
}

/**
 * Passes the organizer's newest announcement among the enrolled sites (`join --stay`), while they wait for a round and
 * while they train. With each question and answer goes a card, which says who the site is and whether it can train. A
 * site asks again as soon as its own card changes. What it hears is stored in the run directory, which other commands
 * read and change meanwhile.
 */
export class Announcer implements AsyncDisposable {
  /** Set once a holder of the key has said that this site is removed, or has taken note that it left. */
  removed: MurmurError | undefined
  /** Why the directory could not store what was heard last. The site then reports that it has failed. */
  fault: MurmurError | undefined
  /** The connected peers that have answered this site's card, if only with a refusal. */
  readonly answered = new Set<PeerId>()
  readonly transport: Transport
  readonly credential: string
  readonly #clock: Clock
  readonly #init: AnnouncerInit
  readonly #self: PeerId
  readonly #over = new AbortController()
  readonly #writing = new Semaphore(1)
  /** The signature of each site's announcement, as it last showed it. */
  readonly #shown = new Map<PeerId, string | undefined>()
  readonly #asked = new Map<PeerId, { at: number; state: string }>()
  readonly #dials = new Map<string, { at: number; pause: number }>()
  readonly #busy = new Map<string, Promise<void>>()
  #running: Promise<void> = Promise.resolve()

  /**
   * @param transport a transport without the guard of a run
   * @throws MurmurError `NOT_ADMITTED` if the ticket is expired or another peer's
   */
  constructor({ transport, clock }: { transport: Transport; clock: Clock }, init: AnnouncerInit) {
    const ticket = init.enrolment.ticketOf(transport.id)
    requireUsable(ticket, transport.id, clock.date())
    this.credential = encodeBase64(makeCredential(ticket, transport.id))
    this.transport = transport
    this.#clock = clock
    this.#init = init
    this.#self = init.self ?? transport.id
  }

  async start(): Promise<void> {
    const { signal } = this.#over
    // An organizer that is on its own list would wait for itself.
    await this.#store(() => forgetEnrolledSite(this.#init.paths, this.#self))
    await serve({ transport: this.transport, clock: this.#clock }, ANNOUNCEMENT_PROTOCOL, (channel, inner) =>
      this.#answer(channel, inner),
    )
    // A bootstrap node introduces the subscribers of a topic to each other.
    await this.transport.subscribe(statusTopic(this.#init.enrolment.group), () => 'ignore')
    const unwatch = this.transport.watch(({ peer }) => {
      this.#asked.delete(peer)
      this.answered.delete(peer)
    })
    signal.addEventListener('abort', unwatch)
    this.#running = (async () => {
      while (!signal.aborted) {
        await this.#look().catch(discard('looking for announcements')) // whoever uses the files reports their damage
        await this.#clock.sleep(MS.look, signal).catch(() => {}) // It rejects only on disposal, which ends the loop.
      }
    })()
  }

  /** Resolves when every known site that answers within this time has been asked. */
  async hear(ms: number, signal: AbortSignal): Promise<void> {
    const all = async (): Promise<void> => {
      for (let pass = 0; pass < 2; pass++) {
        await this.#look()
        await Promise.all(this.#busy.values())
      }
    }
    // A timeout is no error, since sites are often away.
    await withDeadline(this.#clock, ms, 'hearing the sites', signal, all).catch(() => signal.throwIfAborted())
  }

  /**
   * Waits until the sites that were met have this directory's announcement, or the time is over.
   * @returns how many sites have it
   */
  async tell(ms: number, signal: AbortSignal): Promise<number> {
    const { signature } = (await readAnnouncement(this.#init.paths)) ?? {}
    const enrolled = new Set((await readEnrolledSites(this.#init.paths)).map(({ peer }) => peer))
    const met = (): (string | undefined)[] =>
      [...this.#shown].flatMap(([peer, shown]) => (enrolled.has(peer) || peer === this.#self ? [shown] : []))
    for (const end = this.#clock.now() + ms; this.#clock.now() < end && met().some(shown => shown !== signature); ) {
      this.#dials.clear()
      this.#asked.clear()
      await this.#clock.sleep(MS.look, signal)
    }
    return met().filter(shown => shown === signature).length
  }

  /** Whether a peer has shown itself to be an enrolled site. */
  knows(peer: PeerId): boolean {
    return this.#shown.has(peer)
  }

  /** Returns the sites that have shown their card to this process. */
  heard(): PeerId[] {
    return [...this.#shown.keys()]
  }

  /** Returns the connected peers that have shown themselves to be enrolled sites. */
  sites(): PeerId[] {
    return this.transport.connected().filter(peer => this.knows(peer))
  }

  /**
   * Checks a peer's credential.
   * @returns the serial of its ticket; undefined if it has no valid one, and null if it is removed or has left
   */
  async judge(peer: PeerId, credential: string): Promise<string | null | undefined> {
    const { paths, enrolment } = this.#init
    const ticket = checkCredential(
      decodeBase64(credential),
      { run: enrolment.group, runKey: enrolment.publicKey },
      peer,
    )
    if (!ticket || isExpired(ticket, this.#clock.date())) return undefined
    const exclusion = exclusionOf([...(await readRemoved(paths))], peer, ticket)
    const isGone = (await readMetSites(paths)).some(site => site.peer === peer && hasDeparted(site))
    return isGone || exclusion ? null : ticket.serial
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#over.abort()
    await this.#running
    await Promise.all(this.#busy.values())
    await this.#writing.run(async () => {})
  }

  /** Dials the known sites that are not connected, and asks each connected peer that is due. */
  async #look(): Promise<void> {
    const { paths, enrolment } = this.#init
    const own = await readAnnouncement(paths)
    const now = this.#clock.now()
    const connected = this.transport.connected()
    // Both addresses are dialled separately. One dial would try them in turn, and a firewall may let that of the direct
    // one hang.
    const known = (await readEnrolledSites(paths)).flatMap(({ relayed, address }) =>
      [relayed ?? [], address ?? []].flat(),
    )
    const addresses = new Set(
      [...(own?.round?.addresses ?? []), ...enrolment.addresses, ...known].slice(0, 2 * MOST_DIALLED),
    )
    for (const address of this.#dials.keys()) if (!addresses.has(address)) this.#dials.delete(address)
    for (const address of addresses) {
      const peer = address.split('/').at(-1)!
      const { at = -Infinity, pause = MS.look } = this.#dials.get(address) ?? {}
      if (peer === this.transport.id || connected.includes(peer)) this.#dials.delete(address)
      else if (now - at >= pause) {
        this.#dials.set(address, { at: now, pause: Math.min(2 * pause, MS.redial) })
        this.#once(address, signal => this.transport.dial(address, signal))
      }
    }
    const shown = await this.#card(own)
    const state = JSON.stringify(shown)
    for (const peer of connected) {
      const last = this.#asked.get(peer)
      if ((last?.state === state && now - last.at < MS.again) || this.#busy.has(peer)) continue
      this.#asked.set(peer, { at: now, state })
      this.#once(peer, signal => this.#ask(peer, own, shown, signal))
    }
  }

  /**
   * Runs a task in the background, unless one for the same subject is running. Failures are ignored, since sites are
   * often away, and not every peer is one.
   */
  #once(subject: string, task: (signal: AbortSignal) => Promise<unknown>): void {
    if (this.#busy.has(subject)) return
    const done = (): void => void this.#busy.delete(subject)
    this.#busy.set(
      subject,
      withDeadline(this.#clock, ANNOUNCEMENT_PROTOCOL.deadlineMs, subject, this.#over.signal, task).then(done, done),
    )
  }

  /**
   * Writes to the directory, and notes a failure as `fault`: a site with a full disk must go on answering, to say so.
   * @param write resolves with false if it had nothing to write
   */
  async #store(write: () => Promise<unknown>): Promise<void> {
    try {
      if ((await this.#writing.run(write)) !== false) this.fault = undefined
    } catch (error) {
      if (!(error instanceof MurmurError)) throw error
      this.fault = error
    }
  }

  async #card(own: KnownAnnouncement | undefined): Promise<Card> {
    const { transport, credential } = this
    const { paths, enrolment, name, finished } = this.#init
    const visitor = { credential, sequence: own?.sequence ?? 0, signature: own?.signature }
    if (name === undefined) return visitor
    const state = this.#state()
    const departures = (await readMetSites(paths))
      .filter(hasDeparted)
      .map(site => ({ peer: site.peer, signature: site.departure! }))
    if (state.kind === 'left') departures.unshift(await signDeparture(transport, enrolment.group))
    const isOpen = own?.round?.isOver === false && own.round.run === finished?.run
    const addresses = transport.addresses()
    return {
      ...visitor,
      name,
      address: plainAddressOf(transport.id, addresses),
      relayed: plainAddressOf(
        transport.id,
        addresses.filter(each => relaysOf(each).length > 0),
      ),
      state,
      finished: finished && { ...finished, sites: isOpen ? finished.sites?.slice(0, MOST_NAMED_SITES) : undefined },
      departures: departures.slice(0, MOST_NAMED_SITES),
    }
  }

  #state(): SiteState {
    const { paths, enrolment, state } = this.#init
    if (hasLeft(paths.root, enrolment.group)) return { kind: 'left' }
    return this.fault ? { kind: 'failed', code: this.fault.code } : (state?.() ?? { kind: 'ready' })
  }

  /** Checks and stores another site's card. @returns the same as `judge` */
  async #meet(peer: PeerId, theirs: Card): Promise<string | null | undefined> {
    const { credential, signature, name, state, finished, departures = [] } = theirs
    const serial = await this.judge(peer, credential)
    if (!serial) this.#shown.delete(peer)
    if (!serial) return serial
    for (const each of this.#shown.keys())
      if (this.#shown.size > MOST_DIALLED && !this.transport.connected().includes(each)) this.#shown.delete(each)
    if (name === undefined || !state) return serial
    const [address, relayed] = [theirs.address, theirs.relayed].map(each => plainAddressOf(peer, [each ?? '']))
    const site = { peer, name, serial, address, relayed, state, finished, seenAt: this.#clock.date() }
    if (peer !== this.#self) await this.#store(() => noteEnrolledSite(this.#init.paths, site))
    await this.#noteDepartures(departures)
    if (state.kind === 'left') return await this.judge(peer, credential)
    this.#shown.set(peer, signature)
    return serial
  }

  async #noteDepartures(departures: readonly Departure[]): Promise<void> {
    const { paths, enrolment } = this.#init
    for (const site of departures.length > 0 ? await readEnrolledSites(paths) : []) {
      const signed = departures.find(({ peer }) => peer === site.peer)
      if (!signed || !(await isGenuineDeparture(this.transport, enrolment.group, signed))) continue
      await this.#store(() =>
        noteEnrolledSite(paths, { ...site, state: { kind: 'left' }, departure: signed.signature }),
      )
      this.#shown.delete(site.peer)
    }
  }

  async #ask(peer: PeerId, own: KnownAnnouncement | undefined, shown: Card, signal: AbortSignal): Promise<void> {
    const { paths, enrolment, name } = this.#init
    const run = name !== undefined && own?.round?.isOver === false ? own.round.run : undefined
    const wantsTicket = run && !enrolment.key && !(await readAdmission(paths, run)) ? run : undefined
    await request(this.transport.open(peer, ANNOUNCEMENT_PROTOCOL.id, signal), async channel => {
      const got = await askOn(channel, ANNOUNCEMENT_PROTOCOL, { ...shown, wantsTicket }, signal)
      this.answered.add(peer)
      if ('refused' in got) {
        if (isSignedBy(enrolment.publicKey, removal(this.transport.id), decodeBase64(got.refused)))
          this.removed = notAdmitted('The organizer has removed this site, or revoked or closed its invitation')
        return
      }
      if (!(await this.#meet(peer, got))) return
      if (wantsTicket && got.ticket) {
        const ticket = decodeTicket(got.ticket, wantsTicket)
        requireUsable(ticket, this.transport.id, this.#clock.date())
        if (Buffer.from(ticket.runKey).equals(enrolment.publicKey))
          await this.#store(() => saveAdmission(paths, ticket))
      }
      if (!got.bytes || !got.signature) return
      const chunks = await Array.fromAsync(channel.receiveBulk(got.bytes, signal), chunk => Buffer.from(chunk))
      const theirs = verified({ text: Buffer.concat(chunks).toString(), signature: got.signature }, enrolment.publicKey)
      if (theirs) await this.#store(() => this.#take(theirs))
    })
  }

  async #take(theirs: KnownAnnouncement): Promise<void> {
    const own = await readAnnouncement(this.#init.paths)
    if (!own || theirs.sequence > own.sequence) await saveAnnouncement(this.#init.paths, theirs)
    else if (theirs.sequence === own.sequence && theirs.text !== own.text && !own.isDisputed)
      await saveAnnouncement(this.#init.paths, { ...own, isDisputed: true })
  }

  async #answer(channel: Channel, signal: AbortSignal): Promise<void> {
    const { peer } = channel
    const { key } = this.#init.enrolment
    const asked = await receiveMessage(channel, question, signal)
    const serial = await this.#meet(peer, asked)
    if (!serial) {
      const refused = key && serial === null ? encodeBase64(key.sign(removal(peer))) : ''
      return await sendMessage(channel, { refused }, signal)
    }
    const own = await readAnnouncement(this.#init.paths)
    const differs = asked.signature !== own?.signature
    if (asked.sequence > (own?.sequence ?? 0)) this.#asked.delete(peer)
    const text = own && differs && own.sequence >= asked.sequence ? Buffer.from(own.text) : undefined
    const { round } = own ?? {}
    // One clock decides the deadline, so a site that wakes late does not replay a stale round.
    const isOpen = round && round.run === asked.wantsTicket && !round.isOver && this.#clock.date() <= round.deadline
    const ticket = key && isOpen ? encodeTicket(ticketForOne(key, round.run, peer)) : undefined
    await sendMessage(channel, { ...(await this.#card(own)), bytes: text?.length, ticket }, signal)
    if (text) await channel.sendBulk([text], signal)
  }
}
