import type { Socket } from 'node:net'
import type { Random } from '../../core/math/random.ts'
import { freePort } from '../../experiment/processes/free-port.ts'
import type { Callers } from './callers.ts'
import type { ShapedLinks } from './shaped-links.ts'

/** An address where a process or a proxy listens. */
export interface Place {
  host: string
  /** The port, or 0 for any free one. */
  port: number
}

/** Where the processes of a disturbed swarm run, each behind a proxy, and how links between them are cut. */
export interface Sites {
  /** Where the proxy of a process listens, at which all others reach it. */
  ofProxy(name: string): Place
  /** Where the process itself listens, and the command that starts a program there. */
  ofProcess(name: string): Promise<Place & { launcher: readonly string[] }>
  /** The process that dialled a proxy; undefined for a stranger. */
  callerOf(socket: Socket): Promise<string | undefined>
  /** Stops what one process sends to another from arriving, until `mend` has been called as often as this. */
  cut(from: string, to: string): void
  mend(from: string, to: string): void
}

const LOOPBACK = '127.0.0.1'

interface Components {
  random: Random
  callers: Callers
  links: ShapedLinks
}

/** Runs all processes on the loopback interface. A cut link holds data back in the proxies. */
export class LoopbackSites implements Sites {
  readonly #components: Components

  constructor(components: Components) {
    this.#components = components
  }

  ofProxy(): Place {
    return { host: LOOPBACK, port: 0 }
  }

  async ofProcess(): Promise<Place & { launcher: readonly string[] }> {
    return { host: LOOPBACK, port: await freePort(this.#components.random), launcher: [] }
  }

  async callerOf(socket: Socket): Promise<string | undefined> {
    return await this.#components.callers.take(socket.remotePort ?? 0)
  }

  cut(from: string, to: string): void {
    this.#components.links.cut(from, to)
  }

  mend(from: string, to: string): void {
    this.#components.links.mend(from, to)
  }
}
