import { multiaddr } from '@multiformats/multiaddr'
import type { Clock } from '../../core/time/clock.ts'
import type { AdmissionRule } from '../admission.ts'
import { hostOf } from '../host.ts'
import { Quota } from '../quota.ts'
import type { PeerId } from '../transport.ts'
import { isRelayed, originOf } from './addresses.ts'

/** Limits the streams of non-members. An honest one needs two or three to be introduced. */
export function strangerLimit(clock: Pick<Clock, 'now'>, isMember: (peer: PeerId) => boolean): AdmissionRule {
  const ofHost = new Quota(clock, { most: 600, ms: 60_000 })
  // All who come through a relay have its address, so one of them could use up the quota of every joiner.
  const ofRelayedPeer = new Quota(clock, { most: 120, ms: 60_000 })
  return request => {
    if (request.kind !== 'stream' || isMember(request.peer)) return true
    const address = multiaddr(request.address)
    return isRelayed(address) ? ofRelayedPeer.admits(request.peer) : ofHost.admits(hostOf(originOf(address)))
  }
}
