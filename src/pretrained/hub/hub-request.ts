import type { IncomingMessage, OutgoingHttpHeaders } from 'node:http'
import { systemClock } from '../../core/time/clock.ts'
import { abortable } from '../../core/time/deadline.ts'
import { send } from './http-request.ts'
import type { HubSettings } from './hub-settings.ts'
import { currentToken } from './renew-login.ts'

const REDIRECTS = [301, 302, 303, 307, 308]
const MOST_REDIRECTS = 10

/** The Hub counts requests in windows of five minutes. */
export const RATE_LIMIT = { mostWaits: 5, longestSeconds: 600 }

/** Caches each download's token, so that a login is renewed at most once, and only if the Hub is asked at all. */
const tokens = new WeakMap<HubSettings, Promise<string | undefined>>()

/**
 * Sends a GET, and follows redirects. Weights come from other hosts, which must not see the token.
 * @param path a path relative to the endpoint
 */
export async function hubRequest(
  settings: HubSettings,
  path: string,
  headers: OutgoingHttpHeaders,
  signal: AbortSignal,
): Promise<IncomingMessage> {
  const { endpoint } = settings
  if (!tokens.has(settings)) tokens.set(settings, currentToken(settings))
  let token = await abortable(tokens.get(settings)!, signal)
  let url = new URL(path, endpoint)
  for (let hops = 0; hops <= MOST_REDIRECTS; hops++) {
    const own = token ? { authorization: `Bearer ${token}` } : {}
    const response = await get(settings, url, { ...own, 'accept-encoding': 'identity', ...headers }, signal)
    const { location } = response.headers
    if (!location || !REDIRECTS.includes(response.statusCode!)) return response
    response.destroy()
    url = new URL(location, url)
    if (url.origin !== endpoint.origin) token = undefined
  }
  throw new Error('too many redirects')
}

/** Waits out a rate limit. */
async function get(
  settings: HubSettings,
  url: URL,
  headers: OutgoingHttpHeaders,
  signal: AbortSignal,
): Promise<IncomingMessage> {
  const { clock = systemClock, onWarning, token } = settings
  for (let waits = 0; ; waits++) {
    const response = await send(settings, url, { headers }, signal)
    if (response.statusCode !== 429 || waits === RATE_LIMIT.mostWaits) return response
    const seconds = secondsAskedFor(response) ?? 10 * 2 ** waits
    if (seconds > RATE_LIMIT.longestSeconds) return response
    response.destroy()
    onWarning?.(`${url.host} limits requests: waiting ${seconds} s${token ? '' : '. Set HF_TOKEN for a higher limit'}`)
    await clock.sleep(1000 * (seconds + 1), signal)
  }
}

/** Returns the seconds that a response asks to wait before the next request. */
export function secondsAskedFor({ headers }: IncomingMessage): number | undefined {
  const asked = /;\s*r=0\s*;\s*t=(\d+)/.exec(String(headers.ratelimit))?.[1] ?? headers['retry-after'] ?? ''
  const seconds = /^[\d.]+$/.test(asked) ? Number(asked) : (Date.parse(asked) - Date.now()) / 1000
  return Number.isNaN(seconds) ? undefined : Math.max(0, Math.ceil(seconds))
}
