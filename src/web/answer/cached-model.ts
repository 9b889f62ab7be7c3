import { startSha256 } from '../../core/bytes/sha256.ts'
import { MurmurError } from '../../core/errors.ts'
import { freeMemory } from '../../core/machine/free-memory.ts'
import type { OfferedFile, OfferedModel } from '../api/offered-model.ts'
import { fittingFile } from './fitting-file.ts'

const CACHE = 'murmur-model'
const DESCRIPTION = '/model.json'
const FILE = '/model'

/**
 * The milliseconds in which the server must answer: it may have to write the file first. A browser with a cached model
 * waits less.
 */
const ANSWER_MS = 60_000
const NEWER_MS = 10_000
/** Bytes a millisecond below which a download is given up. */
const SLOWEST = 20

/** What the browser caches beside a model's file. */
interface CachedDescription extends OfferedFile {
  name: string
}

interface CachedModel {
  name: string
  blob: Blob
  /** Whether the server did not answer. */
  isOffline: boolean
}

/**
 * Returns the model that the page's server offers. The browser caches it, if it lets pages cache anything: it is then
 * loaded again only if the server has another one, and opens without a network.
 * @param onProgress is called at most ten times a second
 * @throws MurmurError `MODEL_MISSING`, `MODEL_MISMATCH`
 */
export async function cachedModel(onProgress: (received: number, bytes: number) => void): Promise<CachedModel> {
  const cache = await globalThis.caches?.open(CACHE)
  const kept = await cache?.match(DESCRIPTION)
  const known = (await kept?.json()) as CachedDescription | undefined
  const { offered, isOffline } = await offeredModel(known)
  if (known?.sha256 === offered.sha256) {
    const file = await cache?.match(FILE)
    if (file) return { name: offered.name, blob: await file.blob(), isOffline }
  }
  const blob = await load(offered, onProgress)
  if (cache) await store(cache, offered, blob).catch(() => {}) // no room: it is loaded again next time
  return { name: offered.name, blob, isOffline }
}

async function store(cache: Cache, offered: CachedDescription, blob: Blob): Promise<void> {
  await cache.delete(DESCRIPTION) // it must never describe another file
  await cache.put(FILE, new Response(blob))
  await cache.put(DESCRIPTION, Response.json(offered))
}

/**
 * Asks the server which model it offers. @param known the cached model, which serves if the server cannot be reached
 */
async function offeredModel(
  known: CachedDescription | undefined,
): Promise<{ offered: CachedDescription; isOffline: boolean }> {
  const signal = AbortSignal.timeout(known ? NEWER_MS : ANSWER_MS)
  // A failed request means that the server cannot be reached, for which the cached model may serve.
  const response = await fetch(DESCRIPTION, { cache: 'no-store', signal }).catch(() => undefined)
  const isOffline = response === undefined
  if (response?.ok) {
    const { name, files } = (await response.json()) as OfferedModel
    const { connection } = navigator as { connection?: { saveData?: boolean } }
    const file = fittingFile(files, { free: freeMemory(), savesData: connection?.saveData ?? false })
    return { offered: { name, ...file }, isOffline }
  }
  if (known) return { offered: known, isOffline }
  const message = response
    ? 'No model is available yet: try again once the peer is training'
    : 'This device has no model yet, and the computer that serves this page does not answer'
  throw new MurmurError({ code: 'MODEL_MISSING', message })
}

async function load(offered: OfferedFile, onProgress: (received: number, bytes: number) => void): Promise<Blob> {
  // A broken download gets the same advice below as a damaged one.
  const blob = await receive(offered, onProgress).catch(() => undefined)
  if (blob) return blob
  throw new MurmurError({ code: 'MODEL_MISMATCH', message: "The model's download was incomplete: load it again" })
}

/** Downloads a model's file. Returns undefined if it does not have the expected hash. */
async function receive(
  { bytes, sha256 }: OfferedFile,
  onProgress: (received: number, bytes: number) => void,
): Promise<Blob | undefined> {
  const signal = AbortSignal.timeout(ANSWER_MS + bytes / SLOWEST)
  const { body, ok } = await fetch(`${FILE}?sha256=${sha256}`, { cache: 'no-store', signal })
  const hash = startSha256()
  const parts: Uint8Array<ArrayBuffer>[] = []
  let [received, told] = [0, 0]
  if (ok) {
    for await (const part of body as ReadableStream<Uint8Array<ArrayBuffer>>) {
      hash.update(part)
      parts.push(part)
      received += part.length
      if (received > bytes) break
      if (performance.now() < told + 100) continue
      told = performance.now()
      onProgress(received, bytes)
    }
  }
  return hash.hex() === sha256 ? new Blob(parts) : undefined
}
