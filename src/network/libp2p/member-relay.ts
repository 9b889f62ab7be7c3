import type { Connection, PeerId as Libp2pPeerId, Stream } from '@libp2p/interface'
import { peerIdFromString } from '@libp2p/peer-id'
import { CODE_P2P, multiaddr } from '@multiformats/multiaddr'
import * as z from 'zod'
import { asError } from '../../core/errors.ts'
import type { Random } from '../../core/math/random.ts'
import { declareProtocol } from '../../core/mesh/protocols.ts'
import { systemClock } from '../../core/time/clock.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import type { AdmissionGate } from '../admission.ts'
import { receiveMessage, sendMessage } from '../messages.ts'
import { type Channel, DIRECT_HEAD_START_MS, type PeerId } from '../transport.ts'
import { isRelayed, isWebRtc, MAX_ADDRESS_LENGTH } from './addresses.ts'
import { bestConnection } from './connections.ts'
import type { MurmurNode } from './node.ts'
import { channelOver, openChannel } from './stream.ts'
import { TunnelConnection } from './tunnel-connection.ts'

const Request = z.object({ target: z.string().max(128) })

/**
 * The protocol from a caller to the relay: a `Request`, and an empty answer once the relay has reached the target. The
 * bytes of a connection follow.
 */
const RELAY_PROTOCOL = declareProtocol({
  id: '/murmuration/relay/1.0.0',
  schemas: { request: Request },
  deadlineMs: 5000,
  discloses: 'protocol',
  inSecureRun: 'allowed',
})

const Caller = z.object({ peer: z.string().regex(/^\w{1,128}$/), address: z.string().max(2 * MAX_ADDRESS_LENGTH) })

/** The protocol from the relay to the target: a `Caller`, and then the bytes of the connection. */
const TUNNEL_PROTOCOL = declareProtocol({
  id: '/murmuration/tunnel/1.0.0',
  schemas: { caller: Caller },
  deadlineMs: 5000,
  discloses: 'protocol',
  inSecureRun: 'allowed',
})

/**
 * The limits on neighbours asked in one attempt, on tunnels of one connection (libp2p's limit for outbound streams),
 * and on tunnels in all.
 */
const MOST = { asked: 8, ofConnection: 64, tunnels: 4096 }

/** The time for a whole attempt, and the head start of a bootstrap node, which outlasts one silent address. */
const MS = { attempt: 30_000, bootstrap: 8000 }

interface MemberRelayComponents {
  node: MurmurNode
  admission: AdmissionGate
  random: Random
  isMember(peer: PeerId): boolean
}

/**
 * Connects two members through a neighbour of both, with the same Noise handshake and admission as on a socket.
 * libp2p's circuit relay would not do: a peer has one reservation, which a member would take from the bootstrap node,
 * and its queues have no limit.
 */
export class MemberRelay {
  readonly #c: MemberRelayComponents
  readonly #serves: boolean
  readonly #dials = new Map<PeerId, Promise<Connection>>()
  #tunnels = 0

  /** @param serves whether this peer relays for others, and can be reached through them */
  constructor(components: MemberRelayComponents, serves: boolean) {
    this.#c = components
    this.#serves = serves
  }

  async start(signal: AbortSignal): Promise<void> {
    if (!this.#serves) return
    await this.#handle(RELAY_PROTOCOL.id, channel => this.#relay(channel, signal))
    await this.#handle(TUNNEL_PROTOCOL.id, channel => this.#accept(channel, signal))
  }

  /**
   * Connects to a peer by its addresses, or else through a member. Callers share one attempt, which outlasts the
   * impatient ones.
   */
  dial(id: Libp2pPeerId, stopping: AbortSignal): Promise<Connection> {
    const peer = String(id)
    const dial = this.#dials.get(peer) ?? this.#dial(id, stopping).finally(() => this.#dials.delete(peer))
    this.#dials.set(peer, dial)
    dial.catch(() => {}) // its callers may have left
    return dial
  }

  async #dial(id: Libp2pPeerId, stopping: AbortSignal): Promise<Connection> {
    const { node } = this.#c
    let hasAnswered = false
    const onProgress = ({ type }: { type: string }): void => {
      hasAnswered ||= type.startsWith('upgrader:')
    }
    const direct = within(MS.attempt, stopping, signal => node.dial(id, { signal, onProgress }))
    // This promise only marks the end of the direct attempt, whose error is thrown below if the relayed one fails too.
    const settled = direct.catch(() => {})
    const relayed = within(MS.attempt, stopping, async signal => {
      await within(await this.#headStart(id), signal, () => settled).catch(() => signal.throwIfAborted())
      if (hasAnswered) await settled // a busy machine is no faster through a relay
      return bestConnection(node.getConnections(id)) ?? (await this.#throughNeighbour(String(id), signal))
    })
    return await Promise.any([direct, relayed]).catch(() => direct)
  }

  /**
   * The milliseconds to wait before members are asked to relay. A bootstrap node is the better relay, since it answers
   * STUN. Of two peers that dial each other, one waits longer.
   */
  async #headStart(id: Libp2pPeerId): Promise<number> {
    const { peerStore, peerId } = this.#c.node
    // The store rejects for a peer that it does not know, which then has no relayed address.
    const known = await peerStore.get(id).catch(() => undefined)
    if (known?.addresses.some(each => isRelayed(each.multiaddr))) return MS.bootstrap
    return DIRECT_HEAD_START_MS * (String(peerId) < String(id) ? 1 : 2)
  }

  async #throughNeighbour(target: PeerId, signal: AbortSignal): Promise<Connection> {
    const { node, random, isMember } = this.#c
    const neighbours = node
      .getConnections()
      .filter(each => !isRelayed(each.remoteAddr) && isMember(`${each.remotePeer}`))
    const asked = random
      .shuffle(neighbours)
      // Neighbours that this peer has dialled come first, because they have an open port.
      .toSorted((a, b) => Number(a.direction === 'inbound') - Number(b.direction === 'inbound'))
      .slice(0, MOST.asked)
      .map(neighbour => within(RELAY_PROTOCOL.deadlineMs, signal, until => askToRelay(neighbour, target, until)))
    const channel = await Promise.any(asked)
    // Slower relays are dismissed. Those that failed do not matter, since one has succeeded.
    for (const each of asked)
      each.then(other => other !== channel && other.abort(new Error('Another relay was faster'))).catch(() => {})
    return await orReset(channel, () =>
      node.services.internals.upgrader.upgradeOutbound(this.#connection(channel, target, 'outbound'), { signal }),
    )
  }

  async #handle(protocol: string, serve: (channel: Channel) => Promise<void>): Promise<void> {
    const { node, admission, isMember } = this.#c
    const onStream = async (stream: Stream, connection: Connection): Promise<void> => {
      const channel = channelOver(connection, stream)
      const { peer, address } = channel
      const isAdmitted = admission.admits({ kind: 'stream', peer, address, protocol }) && isMember(peer)
      if (isAdmitted) await serve(channel).catch(error => channel.abort(asError(error)))
      else channel.abort(new Error(`Peer ${peer} is not a member`))
    }
    await node.handle(protocol, onStream, { maxInboundStreams: MOST.ofConnection })
  }

  async #relay(caller: Channel, signal: AbortSignal): Promise<void> {
    const { node, isMember } = this.#c
    const target = await within(RELAY_PROTOCOL.deadlineMs, signal, async until => {
      const { target: peer } = await receiveMessage(caller, Request, until)
      const connections = node.getConnections(peerIdFromString(peer))
      const onward = bestConnection(connections.filter(each => !each.limits && !isWebRtc(each.remoteAddr)))
      if (!onward || !isMember(peer) || this.#tunnels >= MOST.tunnels) throw new Error(`No way to peer ${peer}`)
      if (!onward.direct) await systemClock.sleep(DIRECT_HEAD_START_MS, until) // a shorter way should win
      return await openChannel(onward, TUNNEL_PROTOCOL.id, until)
    })
    this.#tunnels++
    await orReset(target, async () => {
      await sendMessage(target, { peer: caller.peer, address: caller.address }, signal)
      await caller.send(new Uint8Array(), signal)
      await Promise.all([this.#forward(caller, target, signal), this.#forward(target, caller, signal)])
    }).finally(() => this.#tunnels--)
  }

  /**
   * Copies one direction of a tunnel at the receiver's pace, until either stream is over or the sender is removed from
   * the run.
   */
  async #forward(from: Channel, to: Channel, signal: AbortSignal): Promise<void> {
    try {
      for await (const chunk of from.receiveBulk(Infinity, signal)) {
        if (!this.#c.isMember(from.peer)) break
        await to.sendBulk([chunk], signal)
      }
    } catch {
      // The end of a tunnel, like any other failure, reaches the receiver behind the last bytes.
    }
    await to.close()
  }

  async #accept(channel: Channel, signal: AbortSignal): Promise<void> {
    const { node, admission } = this.#c
    const { peer, address } = await within(TUNNEL_PROTOCOL.deadlineMs, signal, until =>
      receiveMessage(channel, Caller, until),
    )
    // Without this check, a relay would be a way around a denied address.
    if (!admission.admits({ kind: 'connection', peer, address })) throw new Error(`Peer ${peer} is not admitted`)
    await node.services.internals.upgrader.upgradeInbound(this.#connection(channel, peer, 'inbound'), { signal })
  }

  /** Wraps a tunnel as a raw connection. Its address ends with the peer's id, which the handshake then demands. */
  #connection(channel: Channel, peer: PeerId, direction: Connection['direction']): TunnelConnection {
    const host = multiaddr(channel.address.split('/p2p-circuit')[0]).decapsulateCode(CODE_P2P)
    const remoteAddr = host.encapsulate(`/p2p/${channel.peer}/p2p-circuit/p2p/${peer}`)
    const log = this.#c.node.logger.forComponent('murmuration:tunnel')
    return new TunnelConnection(channel, { remoteAddr, direction, log })
  }
}

async function askToRelay(neighbour: Connection, target: PeerId, signal: AbortSignal): Promise<Channel> {
  const channel = await openChannel(neighbour, RELAY_PROTOCOL.id, signal)
  await orReset(channel, () => sendMessage(channel, { target }, signal).then(() => channel.receive(signal)))
  return channel
}

async function orReset<T>(channel: Channel, task: () => Promise<T>): Promise<T> {
  try {
    return await task()
  } catch (error) {
    channel.abort(asError(error))
    throw error
  }
}

const within = <T>(ms: number, signal: AbortSignal, task: (until: AbortSignal) => Promise<T>): Promise<T> =>
  withDeadline(systemClock, ms, 'Connecting', signal, task)
