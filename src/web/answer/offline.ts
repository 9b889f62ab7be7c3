import type { CachedFiles } from '../api/cached-files.ts'

/**
 * Entry point of the chat's service worker: opens the page where its server does not answer. The server always comes first, so after an
 * update nobody gets old files. All kept files are of one version.
 */

const CACHE = 'murmur-chat'
const LIST = '/chat-files.json'

interface LongEvent extends Event {
  waitUntil(task: Promise<unknown>): void
}

interface RequestEvent extends LongEvent {
  request: Request
  /** The id of the page or worker that makes the request. */
  clientId: string
  /** The page or worker that begins with the answer. */
  resultingClientId: string
  respondWith(answer: Promise<Response>): void
}

/** The pages and workers that began with a cached file. They ask no server for the other files. */
const offline = new Set<string>()

addEventListener('install', event => (event as LongEvent).waitUntil(cacheNewest()))

addEventListener('fetch', event => {
  const asked = event as RequestEvent
  const { request, clientId } = asked
  if (request.method !== 'GET') return
  if (request.cache === 'no-store') {
    // Only the server knows what must be new. Out of its network, some devices would wait for minutes to learn that it does not answer.
    if (offline.has(clientId)) asked.respondWith(Promise.resolve(Response.error()))
    return
  }
  if (request.mode === 'navigate') asked.waitUntil(cacheNewest().catch(() => {})) // tried again next time
  asked.respondWith(answer(asked))
})

async function answer({ request, clientId, resultingClientId }: RequestEvent): Promise<Response> {
  const kept = await (await caches.open(CACHE)).match(request, { ignoreSearch: true, ignoreVary: true })
  if (!kept) return await fetch(request)
  const isOffline = request.mode !== 'navigate' && offline.has(clientId) // a page that is opened again asks anew
  // If the server cannot be reached, the cached file answers.
  const fromServer = isOffline ? undefined : await fetch(request).catch(() => undefined)
  if (fromServer) return fromServer
  offline.add(resultingClientId || clientId)
  return kept
}

/** Caches the newest version's files. If one of them does not arrive, the earlier version stays. */
async function cacheNewest(): Promise<void> {
  const answer = await fetch(LIST, { cache: 'no-store' })
  if (!answer.ok) throw new TypeError(`The server answered ${answer.status}`)
  const { version, paths } = (await answer.clone().json()) as CachedFiles
  const cache = await caches.open(CACHE)
  const known = (await (await cache.match(LIST))?.json()) as CachedFiles | undefined
  if (known?.version === version) return
  await cache.addAll(paths)
  await cache.put(LIST, answer)
  for (const { url } of await cache.keys()) {
    const { pathname } = new URL(url)
    if (pathname !== LIST && !paths.includes(pathname)) await cache.delete(url)
  }
}
