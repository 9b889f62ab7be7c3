import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { connect, createServer, type TLSSocket } from 'node:tls'
import { LANE_TLS } from '../../network/libp2p/tls-listener.ts'

/** The pre-shared key. It is no secret, because these connections carry only zeros over loopback. */
const KEY = Buffer.alloc(32, 1)

/** The bytes of one write, which is the size of the chunks that codecs make. */
const CHUNK_BYTES = 64 * 1024

/**
 * Plain TLS connections without murmur's protocols: the reference that `murmur bench exchange` compares exchanges with.
 * `swap` sends `bytes` to another process, which sends as many back once they have arrived.
 */
export class BareTls {
  readonly #payload: Uint8Array
  readonly #server = createServer({ ...LANE_TLS, pskCallback: () => KEY }, socket => void this.#answer(socket))
  readonly #connections = new Map<number, TLSSocket>()

  constructor(bytes: number) {
    this.#payload = new Uint8Array(bytes)
  }

  /** Starts listening on loopback, and returns the port. */
  async listen(): Promise<number> {
    this.#server.listen(0, '127.0.0.1')
    await once(this.#server, 'listening')
    return (this.#server.address() as AddressInfo).port
  }

  async swap(port: number): Promise<void> {
    const socket = this.#connections.get(port) ?? (await this.#connect(port))
    const received = receive(socket, this.#payload.length)
    await send(socket, this.#payload)
    await received
  }

  async #connect(port: number): Promise<TLSSocket> {
    const socket = connect({
      ...LANE_TLS,
      port,
      host: '127.0.0.1',
      pskCallback: () => ({ identity: 'bench', psk: KEY }),
    })
    await once(socket, 'secureConnect')
    this.#connections.set(port, socket)
    return socket
  }

  async #answer(socket: TLSSocket): Promise<void> {
    while (!socket.destroyed) {
      await receive(socket, this.#payload.length)
      await send(socket, this.#payload)
    }
  }
}

async function send(socket: TLSSocket, payload: Uint8Array): Promise<void> {
  for (let at = 0; at < payload.length; at += CHUNK_BYTES) {
    if (!socket.write(payload.subarray(at, at + CHUNK_BYTES))) await once(socket, 'drain')
  }
}

async function receive(socket: TLSSocket, bytes: number): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>()
  let missing = bytes
  const count = (chunk: Buffer) => {
    missing -= chunk.length
    if (missing === 0) resolve()
  }
  socket.on('data', count)
  await promise
  socket.off('data', count)
}
