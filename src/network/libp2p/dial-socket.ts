import type { Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Multiaddr } from '@multiformats/multiaddr'
import { openDirectly, openTunnel } from '../../core/outbound/open-socket.ts'
import { proxyFor } from '../../core/outbound/proxy-rule.ts'
import { startTls } from '../../core/outbound/start-tls.ts'
import { systemClock } from '../../core/time/clock.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import { reachOf } from '../reach.ts'
import { endpointOf, isSecureWebSocket } from './addresses.ts'

/**
 * The head start of the preferred way to connect. Together with `DIRECT_MS`, it stays below the six seconds that libp2p
 * gives an address.
 */
const HEAD_START_MS = 2_000
const DIRECT_MS = 3_000

type Attempt = (signal: AbortSignal) => Promise<Socket>

/** Whether the environment names a proxy for this TCP address. */
export function hasProxy(address: Multiaddr): boolean {
  if (!/^\/(ip|dns)[46]?\//.test(String(address))) return false
  if (reachOf(String(address)) === 'machine' && !isSecureWebSocket(address)) return false
  try {
    return proxyFor(endpointOf(address), process.env) !== undefined
  } catch {
    return true // the dial reports the malformed variable
  }
}

/**
 * Connects to a peer's TCP or WebSocket address, through the proxy of the environment. Addresses other than HTTPS are tried directly
 * too: clusters set HTTPS_PROXY for downloads, and that proxy seldom lets their nodes reach each other.
 * @throws ConnectError; the system's error for a direct connection
 */
export async function dialSocket(address: Multiaddr, signal: AbortSignal): Promise<Socket> {
  const { env } = process
  const target = endpointOf(address)
  const direct: Attempt = until => openDirectly(target, until)
  const tunnel: Attempt = async until => await openTunnel(proxyFor(target, env)!, target, env, until)
  if (isSecureWebSocket(address)) {
    return await startTls(await (hasProxy(address) ? tunnel : direct)(signal), target.host, env, signal)
  }
  if (!hasProxy(address)) return await direct(signal)
  const brief: Attempt = until => withDeadline(systemClock, DIRECT_MS, 'connecting', until, direct)
  return await (reachOf(String(address)) === 'internet'
    ? either(tunnel, brief, signal)
    : either(direct, tunnel, signal))
}

/**
 * Tries two ways to connect. The second begins when the first has failed or is slow. If both fail, the first one's
 * error is thrown.
 */
async function either(preferred: Attempt, other: Attempt, signal: AbortSignal): Promise<Socket> {
  const over = new AbortController()
  const until = AbortSignal.any([signal, over.signal])
  const first = preferred(until)
  // A failure of the first attempt only starts the second here. It is thrown below if both fail.
  const early = Promise.race([first, sleep(HEAD_START_MS, undefined, { signal: until })]).catch(() => undefined)
  const attempts = [first, early.then(socket => socket ?? other(until))]
  try {
    const winner = await Promise.any(attempts).catch(() => first)
    // The loser's socket is closed. An attempt that has failed has none, and its error no longer matters.
    for (const attempt of attempts) attempt.then(socket => socket === winner || socket.destroy()).catch(() => {})
    return winner
  } finally {
    over.abort()
  }
}
