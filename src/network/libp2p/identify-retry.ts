import { RELAY_V2_HOP_CODEC } from '@libp2p/circuit-relay-v2'
import type { Connection, IdentifyResult } from '@libp2p/interface'
import { discard } from '../../core/debug-log.ts'
import { systemClock } from '../../core/time/clock.ts'
import { isRelayed } from './addresses.ts'
import { bestConnection } from './connections.ts'
import { hasGossipStreams, identifyAgain } from './gossip-renewal.ts'
import type { MurmurNode } from './node.ts'

const LOOK_MS = 1_000

/** The pause before a connection is identified again doubles from the first value to the last. */
const RETRY = { firstMs: 4_000, lastMs: 30_000 }

/**
 * Identifies a connection again for as long as gossip, discovery, hole punching or the reservation at a relay has not
 * started. libp2p identifies a connection once, and only that starts them, so none would be tried again after a stall.
 * @param wantsRelay whether this peer needs an address through a relay
 */
export function retryIdentify(node: MurmurNode, wantsRelay: boolean, signal: AbortSignal): void {
  const spoken = new WeakMap<Connection, readonly string[]>()
  const onIdentify = ({ detail }: CustomEvent<IdentifyResult>): void =>
    void spoken.set(
      detail.connection,
      detail.protocols.filter(each => each === RELAY_V2_HOP_CODEC || isGossip(each)),
    )
  node.addEventListener('peer:identify', onIdentify, { signal })

  const isUnfinished = (connection: Connection, lacksRelay: boolean): boolean => {
    const protocols = spoken.get(connection)
    if (!protocols) return true
    if (lacksRelay && connection.direct && protocols.includes(RELAY_V2_HOP_CODEC)) return true
    const { remotePeer } = connection
    if (!protocols.some(isGossip) || hasGossipStreams(node, remotePeer)) return false
    return connection === bestConnection(node.getConnections(remotePeer))
  }

  const retries = new WeakMap<Connection, { at: number; pauseMs: number }>()
  const retryIfDue = async (connection: Connection): Promise<void> => {
    const retry = retries.get(connection) ?? { at: systemClock.now() + RETRY.firstMs, pauseMs: RETRY.firstMs }
    retries.set(connection, retry)
    if (systemClock.now() < retry.at) return
    retry.at = Infinity
    await identifyAgain(node, connection, signal).catch(discard('identifying a peer again'))
    retry.pauseMs = Math.min(2 * retry.pauseMs, RETRY.lastMs)
    retry.at = systemClock.now() + retry.pauseMs
  }

  const look = async (): Promise<never> => {
    for (;;) {
      await systemClock.sleep(LOOK_MS, signal)
      const lacksRelay = wantsRelay && !node.getMultiaddrs().some(isRelayed)
      for (const connection of node.getConnections()) {
        if (connection.status === 'open' && isUnfinished(connection, lacksRelay)) void retryIfDue(connection)
        else retries.delete(connection)
      }
    }
  }
  look().catch(discard('identifying peers again')) // only the signal ends it
}

const isGossip = (protocol: string): boolean => protocol.startsWith('/meshsub/')
