import { type Telemetry, warn } from '../../core/events/telemetry.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { PeerId, Transport } from '../../network/transport.ts'

/** The time that a connection gets to become direct. Every connection between two homes begins relayed. */
const GRACE_MS = 15_000

interface Components {
  clock: Pick<Clock, 'sleep'>
  telemetry: Telemetry
  transport: Pick<Transport, 'connected' | 'pathTo'>
}

/** Warns once if traffic stays on a relay, which is slower and costs its operator bandwidth. */
export async function warnIfRelayed({ clock, telemetry, transport }: Components, signal: AbortSignal): Promise<void> {
  const isRelayed = (peer: PeerId): boolean => transport.pathTo?.(peer) === 'relayed'
  let staying: PeerId[] = []
  while (transport.pathTo && staying.length === 0) {
    const relayed = transport.connected().filter(isRelayed)
    await clock.sleep(GRACE_MS, signal)
    staying = relayed.filter(isRelayed)
  }
  if (staying.length === 0) return
  const peers = staying.length === 1 ? '1 peer' : `${staying.length} peers`
  warn(
    telemetry,
    'relayed',
    new Error(
      `Traffic with ${peers} goes through a relay, whose link may slow it. An open TCP port at either end avoids that; see also \`murmur doctor <invitation>\``,
    ),
  )
}
