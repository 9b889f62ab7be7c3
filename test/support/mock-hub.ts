import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync } from 'node:fs'
import { createServer, type IncomingMessage, type RequestListener, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import type { ExecutionContext } from 'ava'
import { processFolder } from './tiny-text.ts'

export type Files = Record<string, Uint8Array>

export const REPOSITORY = 'acme/tiny-chat'
const PAGE = 4
const homes = processFolder()

export const filesIn = (folder: string): Files =>
  Object.fromEntries(readdirSync(folder).map(name => [name, readFileSync(join(folder, name))]))

const isLarge = (path: string): boolean => /\.(safetensors|gguf|bin)$/.test(path)
const gitHash = (bytes: Uint8Array): string =>
  createHash('sha1').update(`blob ${bytes.length}\0`).update(bytes).digest('hex')
const sha256 = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex')

/** Serves on loopback until the test ends. @returns the origin */
export async function listen(t: ExecutionContext, listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, '127.0.0.1')
  t.teardown(() => server.close().closeAllConnections())
  await once(server, 'listening')
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** A Hub with one repository. Like the real one it lists files in pages, and redirects weights to another origin. */
export class MockHub {
  /** To the Hub itself. */
  readonly requests: IncomingMessage[] = []
  /** To the origin that has the weights. */
  readonly downloads: IncomingMessage[] = []
  /** Makes the repository gated. */
  token: string | undefined
  ignoresRanges = false
  /** Each sends the body of one download, in place of a healthy server. */
  faults: ((response: ServerResponse, body: Uint8Array) => void)[] = []
  readonly #revisions = new Map<string, { commit: string; files: Files }>()
  #endpoint = ''
  #storage = ''

  static async start(t: ExecutionContext, files: Files): Promise<MockHub> {
    const hub = new MockHub()
    hub.#endpoint = await listen(t, (request, response) => hub.#answer(request, response))
    hub.#storage = await listen(t, (request, response) => hub.#download(request, response))
    hub.publish(files)
    return hub
  }

  /** @returns the new commit */
  publish(files: Files, branch = 'main'): string {
    const commit = gitHash(Buffer.from(`${this.#revisions.size}`))
    for (const revision of [branch, commit]) this.#revisions.set(revision, { commit, files })
    return commit
  }

  /** The environment of a machine with empty caches, whatever this one's variables say. */
  machine(): Record<string, string> & Record<'XDG_CACHE_HOME' | 'HF_HOME' | 'HF_HUB_CACHE', string> {
    const home = mkdtempSync(join(homes, 'home-'))
    return {
      XDG_CACHE_HOME: home,
      HF_HOME: join(home, 'hf'),
      HF_HUB_CACHE: join(home, 'hf', 'hub'),
      HF_ENDPOINT: this.#endpoint,
      HF_HUB_OFFLINE: '0',
      HF_TOKEN: '',
      HF_PROFILE: '',
      no_proxy: '127.0.0.1',
    }
  }

  #answer(request: IncomingMessage, response: ServerResponse): unknown {
    this.requests.push(request)
    const url = new URL(request.url!, this.#endpoint)
    const [owner, name, route, revision = '', ...rest] = url.pathname
      .replace(/^\/(api\/models\/)?/, '')
      .split('/')
      .map(decodeURIComponent)
    const refuse = (status: number, code: string) => response.writeHead(status, { 'x-error-code': code }).end()
    if (`${owner}/${name}` !== REPOSITORY) return response.writeHead(401).end()
    const { commit, files } = this.#revisions.get(revision) ?? {}
    if (!files) return refuse(404, 'RevisionNotFound')
    const mayRead = !this.token || request.headers.authorization === `Bearer ${this.token}`
    if (route === 'revision') return response.end(JSON.stringify({ sha: commit }))
    if (route === 'tree') return sendTree(response, url, files, mayRead)
    if (!mayRead) return refuse(401, 'GatedRepo')
    const path = rest.join('/')
    if (!files[path]) return refuse(404, 'EntryNotFound')
    if (!isLarge(path)) return response.end(files[path])
    return response.writeHead(302, { location: `${this.#storage}/${commit}/${encodeURIComponent(path)}` }).end()
  }

  #download(request: IncomingMessage, response: ServerResponse): void {
    this.downloads.push(request)
    const [, commit, path] = request.url!.split('/').map(decodeURIComponent)
    const file = this.#revisions.get(commit!)!.files[path!]!
    const range = this.ignoresRanges ? null : /(\d+)-(\d+)/.exec(request.headers.range ?? '')
    const body = range ? file.subarray(Number(range[1]), Number(range[2]) + 1) : file
    response.statusCode = range ? 206 : 200
    response.setHeader('content-length', body.length)
    const fault = this.faults.shift()
    if (fault) fault(response, body)
    else response.end(body)
  }
}

function sendTree(response: ServerResponse, url: URL, files: Files, mayRead: boolean): void {
  const tree = Object.entries(files).map(([path, bytes]) => {
    const lfs = isLarge(path) ? { oid: mayRead ? sha256(bytes) : '*'.repeat(64) } : undefined
    return { type: 'file', path, size: bytes.length, oid: gitHash(lfs ? Buffer.from('pointer') : bytes), lfs }
  })
  const next = Number(url.searchParams.get('cursor')) + PAGE
  url.searchParams.set('cursor', `${next}`)
  if (next < tree.length) response.setHeader('link', `<${url}>; rel="next"`)
  response.end(JSON.stringify(tree.slice(next - PAGE, next)))
}
