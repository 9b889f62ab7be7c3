import { noise } from '@libp2p/noise'
import { resettableWebSockets } from '../network/web-sockets.ts'
import { timedEncryption } from './timed-encryption.ts'

/** Returns a browser's transports. It dials by WebSocket, and is reached through relays. */
export async function carriers() {
  return {
    transports: [resettableWebSockets],
    connectionEncrypters: [noise({ crypto: timedEncryption })],
    services: {},
  }
}
