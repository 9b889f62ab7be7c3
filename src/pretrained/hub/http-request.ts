import { type IncomingMessage, type OutgoingHttpHeaders, request } from 'node:http'
import type { Socket } from 'node:net'
import { urlToHttpOptions } from 'node:url'
import type * as z from 'zod'
import { openDirectly, openProxy, openTunnel, proxyHeaders, proxyRefusal } from '../../core/outbound/open-socket.ts'
import { proxyFor, withoutBrackets } from '../../core/outbound/proxy-rule.ts'
import { startTls } from '../../core/outbound/start-tls.ts'
import type { HubSettings } from './hub-settings.ts'

const LARGEST_JSON = 16 << 20

/**
 * Sends one GET, or a POST if there is a body, by the same proxy and certificates as peers use. It avoids `fetch`,
 * which knows no proxy and no idle timeout unless they are set for the whole process.
 */
export async function send(
  { timeout, proxyEnv: env }: HubSettings,
  url: URL,
  { headers, body }: { headers: OutgoingHttpHeaders; body?: string },
  signal: AbortSignal,
): Promise<IncomingMessage> {
  const isSecure = url.protocol === 'https:'
  if (!isSecure && url.protocol !== 'http:') throw new Error(`a redirect to ${url.protocol}`)
  const target = { host: withoutBrackets(url.hostname), port: Number(url.port) || (isSecure ? 443 : 80) }
  const proxy = proxyFor(target, env, isSecure ? 'https' : 'http')
  // Proxies forward plain HTTP, and seldom allow a tunnel for it.
  const forwarder = isSecure || proxy?.kind === 'socks' ? undefined : proxy
  const silence = (): Error => new Error(`no data for ${timeout / 1000} seconds`)
  const connect = async (until: AbortSignal): Promise<Socket> => {
    if (forwarder) return await openProxy(forwarder, env, until)
    const socket = await (proxy ? openTunnel(proxy, target, env, until) : openDirectly(target, until))
    return isSecure ? await startTls(socket, target.host, env, until) : socket
  }
  const socket = await connect(AbortSignal.any([signal, AbortSignal.timeout(Math.ceil(timeout))])).catch(
    (error: Error) => {
      throw error.name === 'AbortError' ? silence() : error
    },
  )
  return await new Promise((resolve, reject) => {
    const sending = request({
      method: body === undefined ? 'GET' : 'POST',
      path: `${forwarder ? url.origin : ''}${url.pathname}${url.search}`,
      auth: urlToHttpOptions(url).auth,
      headers: { host: url.host, 'user-agent': 'murmur-mesh', ...headers, ...(forwarder && proxyHeaders(forwarder)) },
      createConnection: () => socket,
      signal,
    })
    let open: { destroy(error: Error): unknown } = sending
    socket.setTimeout(timeout, () => open.destroy(silence()))
    sending.on('error', reject).end(body)
    sending.on('response', response => {
      open = response
      if (!forwarder || response.statusCode !== 407) return resolve(response)
      response.destroy()
      reject(proxyRefusal(forwarder, target, response))
    })
  })
}

/** A complete response that makes no sense, such as a captive portal's. Asking again would not help. */
export class ForeignResponse extends Error {}

export async function readJsonBody<T>(response: AsyncIterable<Buffer>, schema: z.ZodType<T>): Promise<T> {
  const chunks: Buffer[] = []
  let bytes = 0
  for await (const chunk of response) {
    bytes += chunk.length
    if (bytes > LARGEST_JSON) break
    chunks.push(chunk)
  }
  try {
    return schema.parse(JSON.parse(Buffer.concat(chunks).toString()))
  } catch (cause) {
    throw new ForeignResponse("the response is not from the Hub's API", { cause })
  }
}
