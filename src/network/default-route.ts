import { createSocket } from 'node:dgram'
import { once } from 'node:events'

/**
 * Returns the IPv4 address of this machine's default route, or undefined without one. Nothing is sent: the system only
 * chooses a route.
 */
export async function defaultRouteAddress(): Promise<string | undefined> {
  const socket = createSocket('udp4')
  try {
    const connected = once(socket, 'connect')
    socket.connect(9, '192.0.2.1') // reserved for documentation (RFC 5737)
    await connected
    return socket.address().address
  } catch {
    return undefined
  } finally {
    socket.close()
  }
}
