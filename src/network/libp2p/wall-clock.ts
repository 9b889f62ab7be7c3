// libp2p measures time by `Date.now()`, which a time server or a user may set at any moment, and which differs between machines.
// This file holds what keeps connections, gossip and relays independent of it.
import type { CircuitRelayService } from '@libp2p/circuit-relay-v2'
import type { GossipSub } from '@libp2p/gossipsub'
import type { PeerStore } from '@libp2p/interface'

/**
 * The deadline of the connection monitor's pings. The monitor drops a connection at the first late one, and a busy
 * machine answers late. An endless `interval` freezes the moving average by which libp2p would adapt the deadline: a
 * clock that is set back by an hour makes that average NaN for good, and every later ping then fails.
 */
export const PING_TIMEOUT = { minTimeout: 30_000, maxTimeout: 30_000, interval: Infinity }

/** Makes the peer store accept what other machines say, whatever their clocks show. */
export function ignoreOtherClocks(store: PeerStore): void {
  const patch = store.patch.bind(store)
  const merge = store.merge.bind(store)
  // Identify prefers a stored record to one with an earlier date, so a peer whose clock was set back would be dialled
  // at its former addresses. The stored record is not needed, since each new one comes from the peer itself.
  store.patch = (id, { peerRecordEnvelope: _, ...data }, options) => patch(id, data, options)
  // A relay states the end of a reservation as a date. The store refuses one that has passed by this machine's clock,
  // which would fail the reservation.
  store.merge = (id, data, options) => {
    for (const tag of data.tags instanceof Map ? data.tags.values() : Object.values(data.tags ?? {}))
      if (tag?.ttl !== undefined && tag.ttl < 0) delete tag.ttl
    return merge(id, data, options)
  }
}

/**
 * Lets a relay's reservations last until they are deleted. A client renews its own by a date on the relay's clock, so
 * one whose clock is behind would renew it too late, and be unreachable meanwhile.
 */
export function holdReservations({ reservations }: CircuitRelayService): void {
  const set = reservations.set.bind(reservations)
  reservations.set = (peer, reservation) => {
    reservation.signal.clear()
    // A renewal would start a timer that `clear` cannot stop.
    reservation.signal.reset = () => {}
    set(peer, reservation)
  }
}

interface TimeCache {
  validityMs: number
  entries: Map<string, { validUntilMs: number }>
}

/** The private members of gossipsub that hold dates of expiry. */
interface Expiring {
  seenCache: TimeCache
  publishedMessageIds: TimeCache
  backoff: Map<string, unknown>
  score: {
    params: { retainScore: number }
    peerStats: Map<string, { expire: number }>
    deliveryRecords: { queue: { toArray(): { expire: number }[] } }
  }
}

/**
 * Shortens gossipsub's waits after the clock was set back. Until the former date came again, it would otherwise forget
 * no message, and forward nothing to a peer that it had just pruned.
 */
export function expireAfterClockStep(pubsub: GossipSub): void {
  const { seenCache, publishedMessageIds, backoff, score } = pubsub as unknown as Expiring
  let latest = Date.now()
  pubsub.addEventListener('gossipsub:heartbeat', () => {
    const now = Date.now()
    const wasSetBack = now < latest
    latest = now
    if (!wasSetBack) return
    backoff.clear()
    for (const { entries, validityMs } of [seenCache, publishedMessageIds])
      for (const entry of entries.values()) entry.validUntilMs = Math.min(entry.validUntilMs, now + validityMs)
    for (const stats of score.peerStats.values()) stats.expire = Math.min(stats.expire, now + score.params.retainScore)
    for (const record of score.deliveryRecords.queue.toArray())
      record.expire = Math.min(record.expire, now + seenCache.validityMs)
  })
}
