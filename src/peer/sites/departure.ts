import { decodeBase64, encodeBase64 } from '../../core/bytes/base64.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { PeerId, Transport } from '../../network/transport.ts'
import type { Departure } from '../member/site-report.ts'
import { SiteReports } from './site-reports.ts'

// A site signs that it has left for good, so that the others can pass this on to those that were away.

const statement = (run: string, peer: PeerId): Uint8Array =>
  new TextEncoder().encode(`murmuration left 1\n${run}\n${peer}`)

/**
 * Whether a departure was signed by the site that left. Within one process, ids are not keys and nothing is signed, so
 * every departure counts.
 */
export async function isGenuineDeparture(
  { signatures }: Transport,
  run: string,
  { peer, signature }: Departure,
): Promise<boolean> {
  return (await signatures?.verify(peer, statement(run, peer), decodeBase64(signature))) ?? true
}

export async function signDeparture({ id, signatures }: Transport, run: string): Promise<Departure> {
  return { peer: id, signature: encodeBase64((await signatures?.sign(statement(run, id))) ?? new Uint8Array()) }
}

/** Tells the connected sites that this one will not return. @returns how many have answered */
export async function announceDeparture(
  components: { transport: Transport; clock: Clock; run: string },
  signal: AbortSignal,
): Promise<number> {
  const { transport, run } = components
  const report = { version: 1, plan: {}, departures: [await signDeparture(transport, run)] }
  const reports = new SiteReports({ ...components, own: () => report, onReport() {} })
  return (await Promise.all(transport.connected().map(peer => reports.exchangeReports(peer, signal)))).filter(Boolean)
    .length
}
