const CACHE = 'murmur-runtime'

/**
 * Loads a WebAssembly file of ONNX Runtime through a cache of the page's own. Browsers cache nothing from a server with
 * a self-signed certificate, so each worker and each visit would download these megabytes again.
 * @throws TypeError if the server does not send it
 */
export async function runtimeBinary(url: URL): Promise<ArrayBuffer> {
  // A private window may refuse a cache.
  const cache = await globalThis.caches?.open(CACHE).catch(() => undefined)
  const kept = await cache?.match(url, { ignoreVary: true })
  const tag = kept?.headers.get('etag')
  const response = await fetch(url, { headers: tag ? { 'if-none-match': tag } : {} })
  if (kept && response.status === 304) return await kept.arrayBuffer()
  if (!response.ok) throw new TypeError(`The server answered ${response.status}`)
  const binary = await response.arrayBuffer()
  const etag = response.headers.get('etag')
  // Without room in the cache, the file is loaded again next time.
  if (etag && etag !== tag) await cache?.put(url, new Response(binary, { headers: { etag } })).catch(() => {})
  return binary
}
