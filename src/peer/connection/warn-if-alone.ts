import { type Telemetry, warn } from '../../core/events/telemetry.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { Membership } from '../../network/membership/membership.ts'

interface Components {
  clock: Clock
  telemetry: Telemetry
  membership: Pick<Membership, 'peers'>
}

/**
 * Warns if a peer has found none of those that it came to join, since it would otherwise train alone in silence.
 * @param timeout the seconds in which it should have heard of one
 */
export async function warnIfAlone(
  { clock, telemetry, membership }: Components,
  timeout: number,
  signal: AbortSignal,
): Promise<void> {
  // A peer that has met another one knows that the address is right, even if that one leaves again.
  if (membership.peers().length > 0) return
  await clock.sleep(1000 * timeout, signal)
  if (membership.peers().length > 0) return
  const message =
    'Found no other peer of this run, so this one trains alone until another joins. Unless this is its first peer, check that the address is right, and that the others run with the same settings and run key (MURMUR_RUN_KEY), or join by invitation. A duplicate of another run directory needs `murmur identity --rotate` first'
  warn(telemetry, 'no-peers', new Error(message))
}
