import http, { type IncomingMessage, type OutgoingHttpHeaders } from 'node:http'
import https from 'node:https'
import type { HubSettings } from './hub-settings.ts'

const REDIRECTS = [301, 302, 303, 307, 308]
const MOST_REDIRECTS = 10

/**
 * A GET that follows redirects. Weights come from other hosts, which must not see the token.
 * Not `fetch`, which knows no proxy and no idle timeout unless they are set for the whole process.
 * @param path relative to the endpoint
 */
export async function hubRequest(
  settings: HubSettings,
  path: string,
  headers: OutgoingHttpHeaders,
  signal: AbortSignal,
): Promise<IncomingMessage> {
  const { endpoint } = settings
  let { token } = settings
  let url = new URL(path, endpoint)
  for (let hops = 0; hops <= MOST_REDIRECTS; hops++) {
    const own = { 'user-agent': 'murmur-mesh', ...(token && { authorization: `Bearer ${token}` }) }
    const response = await get(settings, url, { ...own, 'accept-encoding': 'identity', ...headers }, signal)
    const { location } = response.headers
    if (!location || !REDIRECTS.includes(response.statusCode!)) return response
    response.destroy()
    url = new URL(location, url)
    if (url.origin !== endpoint.origin) token = undefined
  }
  throw new Error('too many redirects')
}

function get(
  { timeout, proxyEnv }: HubSettings,
  url: URL,
  headers: OutgoingHttpHeaders,
  signal: AbortSignal,
): Promise<IncomingMessage> {
  const client = url.protocol === 'https:' ? https : http
  return new Promise((resolve, reject) => {
    const request = client.get(url, { headers, signal, timeout, agent: new client.Agent({ proxyEnv, timeout }) })
    let open: { destroy(error: Error): unknown } = request
    request.on('error', reject)
    request.on('timeout', () => open.destroy(new Error(`no data for ${timeout / 1000} seconds`)))
    request.on('response', response => {
      open = response
      resolve(response)
    })
  })
}
