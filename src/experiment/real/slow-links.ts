import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { systemTimer } from '../../core/time/clock.ts'
import { Flows } from '../../network/simulation/flows.ts'
import { type LinkComponents, LinkWire } from '../../network/simulation/link-wire.ts'
import type { Links } from '../../network/simulation/links.ts'

/**
 * The simulator's links in real time, as TCP proxies on the loopback interface, which need no privileges. Latency and bandwidth apply;
 * jitter and packet loss do not.
 */
export class SlowLinks implements Disposable {
  readonly #network: LinkComponents
  readonly #callerOf: (port: number) => Promise<string>
  readonly #servers: Server[] = []
  readonly #sockets = new Set<Socket>()

  /**
   * @param callerOf finds the site that has sent its first bytes from a port. A site's connections share its bandwidth.
   */
  constructor(links: Links, callerOf: (port: number) => Promise<string>) {
    this.#callerOf = callerOf
    this.#network = {
      time: systemTimer,
      flows: new Flows(systemTimer, links),
      flight: (from, to) => links.latency(from, to),
      allowance: () => Infinity,
      sent() {},
      received() {},
    }
  }

  /** Returns the port at which others reach a site that listens on `port`. */
  async expose(site: string, port: number): Promise<number> {
    const server = createServer({ allowHalfOpen: true }, caller => {
      this.#forward(caller, site, port).catch(() => caller.destroy())
    })
    this.#servers.push(server)
    await once(server.listen(0, '127.0.0.1'), 'listening')
    return (server.address() as AddressInfo).port
  }

  [Symbol.dispose](): void {
    for (const server of this.#servers) server.close()
    for (const socket of this.#sockets) socket.destroy()
  }

  async #forward(caller: Socket, site: string, port: number): Promise<void> {
    await once(this.#hold(caller), 'readable')
    const from = await this.#callerOf(caller.remotePort ?? 0)
    if (caller.destroyed) return
    const called = this.#hold(connect({ host: '127.0.0.1', port, allowHalfOpen: true }))
    pipe(caller, called, new LinkWire(this.#network, from, site))
    pipe(called, caller, new LinkWire(this.#network, site, from))
  }

  #hold(socket: Socket): Socket {
    this.#sockets.add(socket)
    return socket
      .setNoDelay(true)
      .on('error', () => {}) // a site that ends resets its connections
      .once('close', () => this.#sockets.delete(socket))
  }
}

function pipe(source: Socket, target: Socket, wire: LinkWire): void {
  // Real timers that are due within the same millisecond can fire in any order.
  const pending: (() => void)[] = []
  const next = (): void => pending.shift()!()
  let held = 0
  source.on('data', (chunk: Buffer) => {
    held += chunk.length
    if (held >= wire.buffer) source.pause()
    pending.push(() =>
      target.write(chunk, () => {
        held -= chunk.length
        if (held < wire.buffer) source.resume()
      }),
    )
    wire.carry(chunk.length, next)
  })
  const end = (error?: Error): void => {
    pending.push(() => (error ? target.destroySoon() : target.end()))
    wire.carryEnd(next)
  }
  source.once('end', end).once('error', end).resume()
}
