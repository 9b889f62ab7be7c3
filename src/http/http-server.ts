import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { getRequestListener, type HttpBindings } from '@hono/node-server'
import type { Hono } from 'hono'
import { MurmurError } from '../core/errors.ts'
import { type Access, isLoopback, loopbackAccess, tokenAccess, type Verdict } from './access.ts'
import { answerPreflight, shareWithOrigin } from './cors.ts'
import { limitPerAddress } from './limit-per-address.ts'
import { errorPage, isFromPerson, keyPage, NOTICE_HEADERS, withErrorPage } from './notice-page.ts'
import { acceptTls, type Certificate } from './tls-on-same-port.ts'

/** The body of an error, beside its 4xx or 5xx status. */
export function errorBody(code: string, message: string): { error: { code: string; message: string } } {
  return { error: { code, message } }
}

/** Routes that this server answers; `c.env` has Node's own request and response. */
export type Routes = Hono<{ Bindings: HttpBindings }>

export interface HttpServerInit {
  /** Address or name to listen on. @default 127.0.0.1 */
  host?: string
  /** The port to listen on; 0 means any free one. */
  port: number
  /** Whether to take any free port if the one asked for is taken. @default false */
  anyPort?: boolean
  /** The token that every request must carry. @default none on loopback, elsewhere 32 random bytes */
  token?: string
  /** Judges requests in place of a token. @default by token, on loopback by host name */
  access?: Access
  /** The origins whose pages may call the server, or `*`. @default none */
  cors?: readonly string[] | undefined
  /** With a certificate, the port also speaks HTTPS. */
  certificate?: Certificate
  /** The most connections at a time, in all and from one address of another machine. @default 256 and 64 */
  connections?: { all: number; perAddress: number }
  /** Ends a connection on which nothing moved for so long. @default never, as an answer may take its time */
  idleMs?: number
  /** Builds an error's body in the form that clients expect. @default errorBody */
  errorBody?: (code: string, message: string) => object
}

/** Takes over a connection whose client asked for another protocol, such as WebSocket. */
export type Upgrade = (request: IncomingMessage, socket: Duplex, head: Buffer) => void

const CONNECTIONS = { all: 256, perAddress: 64 }

/**
 * These headers go with every response: no other site may frame or read it, and no browser guesses its type. A route
 * may allow caching. hono's secure headers are not used, because their defaults add `Strict-Transport-Security`, which
 * is wrong for plain HTTP on localhost.
 */
const HEADERS = {
  'cache-control': 'no-store',
  'x-content-type-options': 'nosniff',
  'referrer-policy': 'no-referrer',
  'x-frame-options': 'DENY',
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
} as const

const NO_PATH: Verdict = { allowed: false, status: 400, code: 'ADDRESS_INVALID', message: 'Expected a path' }

/**
 * The HTTP server behind every page and API. hono handles routing, JSON, errors, ETags and compression. This class
 * checks the `Host`, token and origin, sets the security headers and enforces limits before hono sees a request, so no
 * route and no default of the library can weaken them.
 */
export class HttpServer {
  readonly #host: string
  readonly #port: number
  readonly #anyPort: boolean
  readonly #token: string | undefined
  readonly #access: Access
  readonly #cors: readonly string[]
  readonly #errorBody: (code: string, message: string) => object
  readonly #server: Server
  /** The sockets of all connections, also those that have sent no request yet or were upgraded. */
  readonly #sockets = new Set<Socket>()
  readonly #route: (request: IncomingMessage, response: ServerResponse) => Promise<void>

  constructor(routes: Pick<Routes, 'fetch'>, init: HttpServerInit) {
    const {
      host = '127.0.0.1',
      port,
      anyPort = false,
      token,
      access,
      certificate,
      connections = CONNECTIONS,
      idleMs = 0,
      errorBody: body = errorBody,
    } = init
    this.#host = host
    this.#port = port
    this.#anyPort = anyPort
    this.#errorBody = body
    this.#cors = init.cors ?? []
    this.#token = token ?? (access || isLoopback(host) ? undefined : randomBytes(32).toString('base64url'))
    const byToken = this.#token === undefined ? loopbackAccess() : tokenAccess(this.#token, () => this.#address().port)
    this.#access = access ?? byToken
    const fetch: Parameters<typeof getRequestListener>[0] = (request, env) => {
      const response = routes.fetch(request, env as HttpBindings)
      return isFromPerson((env as HttpBindings).incoming) ? Promise.resolve(response).then(withErrorPage) : response
    }
    this.#route = getRequestListener(fetch, {
      hostname: 'localhost', // for a request without a Host header
      overrideGlobalObjects: false,
      errorHandler: () => Response.json(body('ADDRESS_INVALID', 'Expected a path and a host name'), { status: 400 }),
    })
    this.#server = createServer(
      {
        maxHeaderSize: 16 << 10,
        headersTimeout: 10_000,
        requestTimeout: 30_000,
        connectionsCheckingInterval: 2000, // a half-sent request would keep its connection 30 s longer
        keepAliveTimeout: 5000,
      },
      (request, response) => this.#answer(request, response),
    )
    if (certificate) acceptTls(this.#server, certificate)
    this.#server.on('connection', (socket: Socket) => {
      this.#sockets.add(socket)
      socket.on('close', () => this.#sockets.delete(socket))
    })
    this.#server.timeout = idleMs
    this.#server.maxConnections = connections.all
    // On loopback all clients have one address, also those behind a tunnel or a proxy.
    if (!isLoopback(host)) limitPerAddress(this.#server, connections.perAddress)
  }

  /**
   * Starts listening.
   * @returns where to open the server, with the token where one is needed
   * @throws MurmurError `PORT_IN_USE`
   */
  async start(): Promise<{ url: string; port: number }> {
    await this.#listen(this.#port)
    const { port } = this.#address()
    return { url: this.#url(port), port }
  }

  /**
   * Sets the handler of requests for another protocol, which must check their access itself. Without one they are
   * refused.
   */
  onUpgrade(upgrade: Upgrade): void {
    this.#server.on('upgrade', upgrade)
  }

  /** Cuts all connections and releases the port. Idempotent. */
  async stop(): Promise<void> {
    if (!this.#server.listening) return
    const closed = once(this.#server, 'close')
    this.#server.close()
    for (const socket of this.#sockets) socket.destroy()
    await closed
  }

  async #listen(port: number): Promise<void> {
    try {
      this.#server.listen(port, this.#host)
      await once(this.#server, 'listening')
    } catch (cause) {
      const { code, message } = cause as NodeJS.ErrnoException
      if (this.#anyPort && port !== 0 && (code === 'EADDRINUSE' || code === 'EACCES')) return await this.#listen(0)
      throw new MurmurError({
        code: 'PORT_IN_USE',
        message: `Cannot listen at http://${this.#host}:${port}: ${code === 'EADDRINUSE' ? 'the port is taken' : message}`,
        details: { host: this.#host, port },
        cause,
      })
    }
  }

  #address(): AddressInfo {
    return this.#server.address() as AddressInfo
  }

  #url(port: number): string {
    const any = this.#host === '0.0.0.0' || this.#host === '::'
    const name = any ? 'localhost' : this.#host.includes(':') ? `[${this.#host.replace(/^\[|\]$/g, '')}]` : this.#host
    return `http://${name}:${port}/${this.#token === undefined ? '' : `?token=${encodeURIComponent(this.#token)}`}`
  }

  #answer(request: IncomingMessage, response: ServerResponse): void {
    // An earlier request of this connection has no answer yet. No browser sends such; thousands, never read, would fill the memory.
    if (response.socket === null) {
      request.socket.destroy()
      return
    }
    for (const [name, value] of Object.entries(HEADERS)) response.setHeader(name, value)
    const isListed = shareWithOrigin(this.#cors, request, response)
    if (isListed && request.method === 'OPTIONS') {
      answerPreflight(request, response) // it never carries the key
      return
    }
    const url = request.url?.startsWith('/') ? URL.parse(`http://localhost${request.url}`) : null
    const verdict = url ? this.#access.judge(request, url, isListed) : NO_PATH
    if (verdict.allowed) {
      if ('setCookie' in verdict) response.setHeader('set-cookie', verdict.setCookie)
      void this.#route(request, response)
      return
    }
    const { status, code, message } = verdict
    // Whoever is refused keeps no connection from others.
    response.setHeader('connection', 'close')
    if (isFromPerson(request)) {
      const page = status === 401 ? keyPage(url!.searchParams.has('token')) : errorPage(status, message)
      response.writeHead(status, NOTICE_HEADERS).end(page)
    } else {
      response.writeHead(status, { 'content-type': 'application/json' })
      response.end(JSON.stringify(this.#errorBody(code, message)))
    }
  }
}
