import { startsOf } from '../../compute/data/documents/corpus.ts'
import { sha256Of } from '../../core/bytes/sha256.ts'
import { MurmurError } from '../../core/errors.ts'
import type { SharedText } from '../api/shared-text.ts'

/** Milliseconds in which the server must answer, and bytes a millisecond below which a download is given up. */
const ANSWER_MS = 15_000
const SLOWEST = 20

const CACHE = 'murmur-text'

/** What the page's server shares of the run's text; undefined where the person needs files. */
export async function findRunText(signal: AbortSignal): Promise<SharedText | undefined> {
  const response = await ask('/text.json', ANSWER_MS, signal)
  return response.ok ? ((await response.json()) as SharedText) : undefined
}

/**
 * The documents of the run's text, from this browser's cache or else from the page's server.
 * @throws MurmurError `CORPUS_MISSING`
 */
export async function loadRunText({ documents, sha256 }: SharedText, signal: AbortSignal): Promise<File[]> {
  const total = documents.reduce((sum, { bytes }) => sum + bytes, 0)
  const address = `/text?sha256=${sha256}`
  const kept = await (await openCache())?.match(address)
  const response = kept ?? (await ask(address, ANSWER_MS + total / SLOWEST, signal))
  const bytes = new Uint8Array(await response.arrayBuffer())
  if (!response.ok || sha256Of(bytes) !== sha256) {
    throw new MurmurError({
      code: 'CORPUS_MISSING',
      message: "Expected the run's text from the page's server: load the page again",
    })
  }
  if (!kept) await store(address, bytes)
  const starts = startsOf(documents.map(document => document.bytes))
  return documents.map(({ name, bytes: length }, i) => new File([bytes.subarray(starts[i], starts[i]! + length)], name))
}

/** Caches this text and removes all others, so that the cache does not grow with every run. */
async function store(address: string, bytes: Uint8Array<ArrayBuffer>): Promise<void> {
  const cache = await openCache()
  if (!cache) return
  for (const other of await cache.keys()) await cache.delete(other)
  await cache.put(address, new Response(bytes)).catch(() => {}) // no room: it is loaded again next time
}

/** Opens the browser's cache. Returns undefined where it has none, as on plain http. */
async function openCache(): Promise<Cache | undefined> {
  return globalThis.caches ? await caches.open(CACHE) : undefined
}

async function ask(address: string, ms: number, signal: AbortSignal): Promise<Response> {
  try {
    return await fetch(address, { signal: AbortSignal.any([signal, AbortSignal.timeout(ms)]) })
  } catch (cause) {
    signal.throwIfAborted()
    throw new MurmurError({ code: 'PEER_UNREACHABLE', message: "The page's server does not answer", cause })
  }
}
