import { fileURLToPath } from 'node:url'
import { type Context, Hono } from 'hono'
import { etag } from 'hono/etag'
import { type Access, isLoopback, loopbackAccess, tokenAccess, type Verdict } from '../../http/access.ts'
import { errorBody, HttpServer, type HttpServerInit, type Routes, type Upgrade } from '../../http/http-server.ts'
import { pageFiles } from '../../http/page-files.ts'
import type { PageInvitation } from '../api/invitation.ts'
import type { Backend } from '../api/page-protocol.ts'
import { addChatFiles } from './chat-files.ts'
import { addModelRoutes, type NewestModel } from './model-routes.ts'
import type { Encoding, PackedFile } from './packed-file.ts'
import { RUNTIME_PATHS } from './runtime-paths.ts'
import { withImports } from './script-imports.ts'
import { addTextRoutes, type TextFile } from './text-routes.ts'

/** Lists the code that a page still has to load when its button is pressed. */
async function trainingFiles(packed: ReadonlyMap<string, PackedFile>, backend: Backend): Promise<PackedFile[]> {
  // The trainer loads the scripts that it shares with the peer again, where the browser caches nothing.
  const trainer = await withImports('/trainer.js', packed, 'static')
  // Samples are written on the processor, whatever trains.
  const paths = new Set([...trainer, ...RUNTIME_PATHS.cpu, ...RUNTIME_PATHS[backend]])
  return [...paths].flatMap(path => packed.get(path) ?? [])
}

export interface PageServerInit extends Pick<HttpServerInit, 'host' | 'port' | 'anyPort' | 'certificate'> {
  /** What browsers run besides the page, by its path. */
  packed: Promise<ReadonlyMap<string, PackedFile>>
}

/** What a page is let into. */
export interface PageAccess {
  invitation: PageInvitation
  /** What every request from another machine must know. @default nothing: everybody may open the page */
  token?: string
  /** Whether the invitation is still valid. @default always */
  holds?(): boolean
  /** The run's text, where pages may have it. */
  text?: readonly TextFile[]
}

const PAGE = fileURLToPath(new URL('../page', import.meta.url))

const CHAT = { address: '/chat', file: '/browser/chat/index.html' } as const

/** Maps the pages' short addresses to their files. */
const PAGES: Readonly<Record<string, string>> = { '/': '/index.html', [CHAT.address]: CHAT.file }

/**
 * A worker takes its policy from its own file, so every file has it. With the other two headers a page may share memory between
 * threads (`crossOriginIsolated`). Any peer may have the page's connections: which of them are in the swarm is not known here.
 */
const HEADERS = {
  'content-security-policy':
    "default-src 'none'; script-src 'self' 'wasm-unsafe-eval'; worker-src 'self'; style-src 'self'; img-src 'self' data: blob:; font-src 'self'; connect-src 'self' ws: wss:; manifest-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  'cross-origin-embedder-policy': 'require-corp',
  'cross-origin-opener-policy': 'same-origin',
} as const

/** The browser asks again each time, and gets 304 while the file has not changed. */
const REVALIDATE = { 'cache-control': 'no-cache' } as const

const PIECE = 64 << 10

/** The idle timeout of a connection. Nothing that a page asks for takes long to answer. */
const IDLE_MS = 30_000

/** Everybody on the network may load the page of a node that belongs to no run. */
const openAccess: Access = { judge: () => ({ allowed: true }) }

const LINK_ENDED: Verdict = {
  allowed: false,
  status: 403,
  code: 'LINK_ENDED',
  message: 'The invitation behind this link was revoked or has expired: ask for another one',
}

const startingAccess: Access = {
  judge: () => ({ allowed: false, status: 503, code: 'STARTING', message: 'The peer is starting: try again soon' }),
}

/** Serves the page with which a browser becomes a peer. */
export class PageServer {
  readonly #init: PageServerInit
  #server: HttpServer | undefined
  #access = startingAccess
  #given: PageAccess | undefined
  #model: NewestModel | undefined

  constructor(init: PageServerInit) {
    this.#init = init
  }

  /** Listens; requests are refused until `admit` says who may come. @throws MurmurError `PORT_IN_USE` */
  async start(): Promise<number> {
    const access: Access = { judge: (request, url) => this.#access.judge(request, url) }
    this.#server = new HttpServer(await this.#routes(), { ...this.#init, access, idleMs: IDLE_MS })
    return (await this.#server.start()).port
  }

  /** Sets the handler for other protocols: see `HttpServer.onUpgrade`. Call it only after `start`. */
  onUpgrade(upgrade: Upgrade): void {
    this.#server!.onUpgrade(upgrade)
  }

  admit(given: PageAccess, port: number): void {
    this.#given = given
    const access = this.#accessOf(given, port)
    const { holds = () => true } = given
    this.#access = { judge: (request, url) => (holds() ? access.judge(request, url) : LINK_ENDED) }
  }

  #accessOf({ token, invitation }: PageAccess, port: number): Access {
    if (isLoopback(this.#init.host ?? '127.0.0.1')) return loopbackAccess()
    if (token !== undefined) return tokenAccess(token, () => port)
    if (invitation.admission === undefined) return openAccess
    throw new Error('Expected a token: others in the network would get the invitation')
  }

  /** Lets pages write with a model by themselves. */
  offer(model: NewestModel): void {
    this.#model = model
  }

  /** Stops the server. Calling it again does nothing. */
  async stop(): Promise<void> {
    await this.#server?.stop()
  }

  async #routes(): Promise<Routes> {
    const routes: Routes = new Hono()
    const page = await pageFiles(PAGE)
    routes.use(async (c, next) => {
      await next()
      if (c.req.method === 'HEAD') await c.res.body?.cancel() // else its file stays open
      for (const [name, value] of Object.entries(HEADERS)) c.header(name, value)
    })
    routes.get('/invitation.json', c => c.json(this.#given!.invitation)) // nobody is admitted without one
    routes.get('/code.json', async c => {
      const files = await trainingFiles(await this.#init.packed, c.req.query('backend') === 'webgpu' ? 'webgpu' : 'cpu')
      const sent = await Promise.all(files.map(file => file.read(encodingFor(c, file))))
      return c.json({ bytes: sent.reduce((sum, { bytes }) => sum + bytes.length, 0) })
    })
    addTextRoutes(routes, () => this.#given!.text)
    addModelRoutes(routes, () => this.#model)
    addChatFiles(routes, CHAT, page, this.#init.packed)
    routes.get('*', etag({ weak: true }), async c => {
      const file = await page.file(PAGES[c.req.path] ?? c.req.path)
      if (file) return c.body(file.text, 200, file.headers)
      const packed = (await this.#init.packed).get(c.req.path)
      return packed ? await packedResponse(c, packed) : c.notFound()
    })
    routes.onError((error, c) => c.json(errorBody('FAILED', error.message), 500))
    routes.notFound(c => c.json(errorBody('NOT_FOUND', 'Nothing is served at this path'), 404))
    return routes
  }
}

function encodingFor(c: Context, file: PackedFile): Encoding {
  const { remoteAddress = '' } = c.env.incoming.socket
  return file.choose(c.req.header('accept-encoding'), !isLoopback(remoteAddress))
}

async function packedResponse(c: Context, file: PackedFile): Promise<Response> {
  const encoding = encodingFor(c, file)
  const { bytes, sha256 } = await file.read(encoding)
  const headers = {
    ...REVALIDATE,
    'content-type': file.type,
    'content-length': String(bytes.length),
    etag: `"${sha256}"`,
    vary: 'accept-encoding',
  }
  const body = ReadableStream.from(piecesOf(bytes)) as ReadableStream
  return c.body(body, 200, encoding === 'identity' ? headers : { ...headers, 'content-encoding': encoding })
}

/** Cuts bytes into pieces, since megabytes at once would wait in memory for every slow reader. */
function* piecesOf(bytes: Uint8Array): Generator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += PIECE) yield bytes.subarray(at, at + PIECE)
}
