import type { Transport } from '@libp2p/interface'
import { webSockets } from '@libp2p/websockets'
import { countTraffic } from './traffic.ts'

/**
 * libp2p's WebSocket transport, patched to close without a code. libp2p resets a socket with a code that browsers
 * refuse to send, so it would stay open.
 */
export const resettableWebSockets: ReturnType<typeof webSockets> = components => {
  const transport = webSockets()(components) as Transport & { _connect(...dialled: unknown[]): Promise<WebSocket> }
  const connect = transport._connect.bind(transport)
  transport._connect = async (...dialled) => {
    const webSocket = await connect(...dialled)
    const close = webSocket.close.bind(webSocket)
    webSocket.close = () => close()
    countTraffic(webSocket)
    return webSocket
  }
  return transport
}
