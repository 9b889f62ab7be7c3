import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import type { ShapedLinks } from './shaped-links.ts'
import type { Place, Sites } from './sites.ts'

interface Components {
  links: ShapedLinks
  sites: Pick<Sites, 'ofProxy' | 'callerOf'>
}

/** The caller's name for connections that no process announced. */
const STRANGER = 'stranger'

/**
 * A proxy through which the others reach one process. It forwards their connections over links that can be slow or cut.
 */
export class LinkProxy {
  readonly #components: Components
  readonly #name: string
  readonly #server: Server
  readonly #sockets = new Set<Socket>()
  /** Where the process listens now. */
  target: Place = { host: '127.0.0.1', port: 0 }

  private constructor(components: Components, name: string) {
    this.#components = components
    this.#name = name
    this.#server = createServer({ allowHalfOpen: true }, socket => void this.#forward(socket))
  }

  static async open(components: Components, name: string): Promise<LinkProxy> {
    const proxy = new LinkProxy(components, name)
    proxy.#server.listen(components.sites.ofProxy(name))
    await once(proxy.#server, 'listening')
    return proxy
  }

  /** Where others reach the process. */
  get place(): Place {
    const { address: host, port } = this.#server.address() as AddressInfo
    return { host, port }
  }

  close(): void {
    this.#server.close()
    for (const socket of this.#sockets) socket.destroy()
  }

  async #forward(caller: Socket): Promise<void> {
    this.#hold(caller)
    const from = (await this.#components.sites.callerOf(caller)) ?? STRANGER
    if (caller.destroyed) return
    const called = connect({ ...this.target, allowHalfOpen: true })
    this.#hold(called)
    const over = new AbortController()
    const end = () => {
      over.abort('a connection ended')
      caller.destroy()
      called.destroy()
    }
    caller.once('error', end)
    called.once('error', end)
    await Promise.all([
      this.#pipe(caller, called, [from, this.#name], over.signal),
      this.#pipe(called, caller, [this.#name, from], over.signal),
    ]).catch(end)
  }

  #hold(socket: Socket): void {
    socket.setNoDelay(true)
    socket.on('error', () => {}) // a killed process resets its connections
    this.#sockets.add(socket)
    socket.once('close', () => this.#sockets.delete(socket))
  }

  async #pipe(source: Socket, target: Socket, [from, to]: readonly [string, string], signal: AbortSignal) {
    for await (const chunk of source as AsyncIterable<Buffer>) {
      await this.#components.links.carry(from, to, chunk.length, signal)
      if (!target.write(chunk)) await once(target, 'drain', { signal })
    }
    await this.#components.links.carry(from, to, 0, signal)
    target.end()
  }
}
