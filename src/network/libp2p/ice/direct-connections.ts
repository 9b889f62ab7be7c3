import type { Connection, IdentifyResult } from '@libp2p/interface'
import { peerIdFromString } from '@libp2p/peer-id'
import { multiaddr } from '@multiformats/multiaddr'
import * as z from 'zod'
import { discard } from '../../../core/debug-log.ts'
import { declareProtocol } from '../../../core/mesh/protocols.ts'
import { systemClock } from '../../../core/time/clock.ts'
import { withDeadline } from '../../../core/time/deadline.ts'
import { receiveMessage, sendMessage } from '../../messages.ts'
import type { Problems } from '../../problems.ts'
import { Quota } from '../../quota.ts'
import { askOn, request } from '../../request.ts'
import type { Channel, PeerId, Transport } from '../../transport.ts'
import type { MurmurNode } from '../node.ts'
import { openChannel } from '../stream.ts'
import { MAX_SESSIONS, openSession } from './open-session.ts'
import type { Detours, ResumableLink } from './resumable-link.ts'
import { explainLoadFailure, type IceSession } from './session.ts'
import { stunEndpoint } from './stun-endpoint.ts'

type Attempt = Pick<Channel, 'peer' | 'address'>

const Description = z.strictObject({
  sdp: z
    .string()
    .max(8192)
    .refine(sdp => !/^m=(?!application )/m.test(sdp), 'only a data channel may be described'),
})

/** Negotiates a WebRTC connection over a relayed one, with one offer and one answer. Its channel carries a `ResumableLink`. */
const PROTOCOL = declareProtocol({
  id: '/murmuration/webrtc/2.0.0',
  schemas: { question: Description, answer: Description },
  deadlineMs: 15_000,
  discloses: 'protocol',
  inSecureRun: 'allowed',
})

/** Carries the frames of a `ResumableLink` over a relayed connection while the channel stalls. */
const DETOUR_PROTOCOL = declareProtocol({
  id: '/murmuration/detour/1.0.0',
  schemas: {},
  deadlineMs: 'adaptive',
  discloses: 'protocol',
  inSecureRun: 'allowed',
})

/** The limit on attempts with one peer, whichever side begins them. */
const MOST_ATTEMPTS = { most: 6, ms: 60_000 }

/** The pause between attempts grows by `factor`. They never end, as a laptop may move to a better network. */
const RETRY = { firstMs: 1_000, factor: 4, lastMs: 600_000 }

/** The age of a relayed connection by which a direct one has usually been made. */
const SETTLING_MS = 5_000
const POLL_MS = 50

export interface DirectConnectionsInit {
  /** Whether a peer is a member of the run. Only members learn this host's addresses. */
  isMember(peer: PeerId): boolean
  /** The only local IP address to use. @default all local addresses */
  bindAddress?: string
}

/**
 * Connects peers and pages by ICE once a relay has connected them. The data channel gets the same Noise handshake and admission as a
 * TCP socket. The relayed connection stays open, and takes over whenever there is no direct one.
 */
export class DirectConnections {
  readonly #node: MurmurNode
  readonly #transport: Transport
  readonly #problems: Problems
  readonly #links = new Map<PeerId, ResumableLink>()
  readonly #init: DirectConnectionsInit
  readonly #attempts = new Quota(systemClock, MOST_ATTEMPTS)
  readonly #sessions = new Set<IceSession>()
  /** Peers with which an attempt is under way. */
  readonly #connecting = new Set<PeerId>()
  readonly #maintained = new WeakSet<Connection>()

  /** @param transport the node behind its admission gate */
  constructor(
    { node, transport, problems }: { node: MurmurNode; transport: Transport; problems: Problems },
    init: DirectConnectionsInit,
  ) {
    this.#node = node
    this.#transport = transport
    this.#problems = problems
    this.#init = init
  }

  /** Makes connections until the signal fires. */
  async start(signal: AbortSignal): Promise<void> {
    await this.#transport.handle(PROTOCOL.id, channel => this.#answer(channel, signal))
    await this.#transport.handle(
      DETOUR_PROTOCOL.id,
      async (channel, over) => await this.#links.get(channel.peer)?.serve(channel, over),
    )
    const onIdentify = ({ detail: { connection, protocols } }: CustomEvent<IdentifyResult>): void => {
      const isOfferer = this.#transport.id < connection.remotePeer.toString()
      if (!isOfferer || connection.direct || !protocols.includes(PROTOCOL.id) || this.#maintained.has(connection))
        return
      this.#maintained.add(connection)
      const closed = new AbortController()
      connection.addEventListener('close', () => closed.abort())
      this.#maintain(connection, AbortSignal.any([signal, closed.signal])).catch(discard('keeping a direct connection')) // only the signal ends it
    }
    this.#node.addEventListener('peer:identify', onIdentify, { signal })
  }

  /** Ends the sessions that the node could not close in order. Call it after the node has stopped. */
  close(): void {
    for (const session of this.#sessions) session.close()
  }

  /**
   * Waits for a direct connection that may be about to open, because a stream stays on the path on which it began. It
   * waits for a second, which no caller takes for a failure, or longer if the transfer is large.
   */
  async beforeTransfer(relayed: Connection, bytes: number, signal: AbortSignal): Promise<void> {
    const end = systemClock.now() + Math.max(1_000, bytes / 4_000)
    const isOver = (): boolean => this.#isDirect(relayed.remotePeer.toString()) || systemClock.now() > end
    await whileSettling(relayed, isOver, signal)
  }

  async #maintain(relayed: Connection, signal: AbortSignal): Promise<void> {
    const peer = relayed.remotePeer.toString()
    await whileSettling(relayed, () => this.#init.isMember(peer), signal)
    for (let pause = RETRY.firstMs; relayed.status === 'open'; ) {
      if (!this.#isDirect(peer))
        await this.#offer({ peer, address: String(relayed.remoteAddr) }, signal).catch(discard('hole punching'))
      await systemClock.sleep(pause, signal)
      pause = this.#isDirect(peer) ? RETRY.firstMs : Math.min(pause * RETRY.factor, RETRY.lastMs)
    }
  }

  #isDirect(peer: PeerId): boolean {
    return this.#transport.pathTo?.(peer) === 'direct'
  }

  #offer(attempt: Attempt, signal: AbortSignal): Promise<void> {
    return this.#connect(attempt, 'outbound', signal, (session, until) =>
      request(this.#transport.open(attempt.peer, PROTOCOL.id, until), async channel => {
        session.accept((await askOn(channel, PROTOCOL, { sdp: await session.describe() }, until)).sdp)
      }),
    )
  }

  #answer(channel: Channel, signal: AbortSignal): Promise<void> {
    return this.#connect(channel, 'inbound', signal, async (session, until) => {
      const { sdp } = await receiveMessage(channel, Description, until)
      await sendMessage(channel, { sdp: await session.describe(sdp) }, until)
      await channel.close()
    })
  }

  async #connect(
    { peer, address }: Attempt,
    direction: Connection['direction'],
    signal: AbortSignal,
    negotiate: (session: IceSession, signal: AbortSignal) => Promise<void>,
  ): Promise<void> {
    if (!this.#mayConnect(peer)) throw new Error(`No direct connection to peer ${peer} now`)
    this.#connecting.add(peer)
    try {
      const session = await this.#openSession(address, direction, this.#detoursTo(peer))
      const over = AbortSignal.any([signal, session.ended])
      await withDeadline(systemClock, PROTOCOL.deadlineMs, 'A direct connection', over, async until => {
        await negotiate(session, until)
        const { upgrader } = this.#node.services.internals
        const connection = await session.opened(until)
        this.#registerLink(peer, connection.link, session.ended)
        if (direction === 'inbound') await upgrader.upgradeInbound(connection, { signal: until })
        else await upgrader.upgradeOutbound(connection, { signal: until })
      }).catch((error: unknown) => {
        session.close()
        throw error
      })
    } finally {
      this.#connecting.delete(peer)
    }
  }

  #detoursTo(peer: PeerId): Detours {
    const id = peerIdFromString(peer)
    const relayed = (): Connection | undefined => this.#node.getConnections(id).findLast(({ direct }) => !direct)
    return {
      isAvailable: () => relayed() !== undefined,
      open: async signal => {
        const connection = relayed()
        if (!connection) throw new Error(`No relay leads to peer ${peer}`)
        return await openChannel(connection, DETOUR_PROTOCOL.id, signal)
      },
    }
  }

  #registerLink(peer: PeerId, link: ResumableLink, ended: AbortSignal): void {
    this.#links.set(peer, link)
    ended.addEventListener('abort', () => this.#links.get(peer) === link && this.#links.delete(peer))
  }

  #mayConnect(peer: PeerId): boolean {
    const isRoom = this.#sessions.size + this.#connecting.size < MAX_SESSIONS
    const isNeeded = !this.#isDirect(peer) && !this.#connecting.has(peer)
    return isRoom && isNeeded && this.#init.isMember(peer) && this.#attempts.admits(peer)
  }

  async #openSession(relayed: string, direction: Connection['direction'], detours: Detours): Promise<IceSession> {
    const stun = await stunEndpoint(this.#node, multiaddr(relayed))
    // The address ends with the peer's id, which the handshake then demands.
    const remoteAddr = multiaddr(relayed.replace('/p2p-circuit/', '/p2p-circuit/webrtc/'))
    const log = this.#node.logger.forComponent('murmuration:direct')
    // A swarm on loopback opens no port to the network.
    const bindAddress = this.#init.bindAddress ?? (stun?.host === '127.0.0.1' ? stun.host : undefined)
    const connection = { remoteAddr, direction, log, detours }
    const session = await openSession({ connection, stun, bindAddress }).catch((error: unknown) => {
      const { found, remedy } = explainLoadFailure(error)
      this.#problems.report('no-ice', `Direct connections through NAT are unavailable (${found}): ${remedy}`)
      throw error
    })
    this.#sessions.add(session)
    session.ended.addEventListener('abort', () => this.#sessions.delete(session))
    return session
  }
}

/** Waits for a condition, but only while the connection is new. */
async function whileSettling(relayed: Connection, isDone: () => boolean, signal: AbortSignal): Promise<void> {
  const end = systemClock.now() + SETTLING_MS - Math.max(0, systemClock.date() - relayed.timeline.open)
  while (!isDone() && systemClock.now() < end) await systemClock.sleep(POLL_MS, signal)
}
