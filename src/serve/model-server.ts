import { fileURLToPath } from 'node:url'
import { HttpServer, type HttpServerInit } from '../http/http-server.ts'
import { pageFiles } from '../http/page-files.ts'
import type { Probed } from '../http/probes.ts'
import type { GuestPlaces } from '../peer/answering/guest-places.ts'
import { ModelService, type ModelServiceComponents, type ModelServiceInit } from './model-service.ts'
import { errorBody } from './protocol/refusal.ts'

export interface ModelServerInit extends Omit<HttpServerInit, 'connections' | 'errorBody'>, ModelServiceInit {}

/**
 * The limits on connections. They are high because clients behind one proxy have one address, and because a client
 * learns that the queue is full only once it is connected.
 */
const CONNECTIONS = { all: 1024, perAddress: 512 }

const PAGE = fileURLToPath(new URL('page', import.meta.url))

/** Serves a language model over HTTP. */
export class ModelServer {
  readonly #components: Omit<ModelServiceComponents, 'files'>
  readonly #init: ModelServerInit
  #service: ModelService | undefined
  #server: HttpServer | undefined
  #stopped: Promise<void> | undefined

  constructor(components: Omit<ModelServiceComponents, 'files'>, init: ModelServerInit) {
    this.#components = components
    this.#init = init
  }

  /**
   * Starts listening.
   * @returns the URL to open, with the token where one is needed, and the places for other peers' requests
   * @throws MurmurError `PORT_IN_USE`
   */
  async start(): Promise<{ url: string; port: number; guests: GuestPlaces; probed: Probed }> {
    const files = await pageFiles(PAGE)
    this.#service = new ModelService({ ...this.#components, files }, this.#init)
    this.#server = new HttpServer(this.#service.routes, { ...this.#init, connections: CONNECTIONS, errorBody })
    return { ...(await this.#server.start()), guests: this.#service.guests, probed: this.#service }
  }

  /** Refuses new requests, lets answers end within some seconds, and releases the port. Idempotent. */
  stop(): Promise<void> {
    this.#stopped ??= this.#stop()
    return this.#stopped
  }

  async #stop(): Promise<void> {
    await this.#service?.stop()
    await this.#server?.stop()
  }
}
