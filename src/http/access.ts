import { createHash, timingSafeEqual } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import { isIP } from 'node:net'

/** Whether a request may be answered. */
export type Verdict =
  | { allowed: true }
  /** The link's token was right: it becomes a cookie. */
  | { allowed: true; setCookie: string }
  | { allowed: false; status: 400 | 401 | 403 | 503; code: string; message: string }

export interface Access {
  /** Decides whether to answer a request. @param isListed whether it comes from an origin that CORS admits */
  judge(request: IncomingMessage, url: URL, isListed?: boolean): Verdict
}

/** Whether only this machine can reach a server that listens at an address or name. */
export function isLoopback(host: string): boolean {
  const name = host.replace(/^\[|\]$/g, '').toLowerCase()
  if (name === 'localhost' || name.endsWith('.localhost')) return true
  if (isIP(name) === 4) return name.startsWith('127.')
  return name === '::1' || name.startsWith('::ffff:127.')
}

/**
 * The access rule on loopback, which admits every program of this machine but no page of another site. Such a page's
 * requests carry its own name as their `Host` (DNS rebinding), or a header that they come from another site.
 */
export function loopbackAccess(): Access {
  return {
    judge(request, _url, isListed) {
      const host = hostName(request.headers.host)
      if (host === undefined || !isLoopback(host)) {
        const message = 'Expected a Host header that names this machine, such as localhost: open the printed address'
        return { allowed: false, status: 403, code: 'HOST_REFUSED', message }
      }
      return crossSite(request, isListed) ?? { allowed: true }
    },
  }
}

/**
 * The access rule off loopback, where a request needs the token: from the printed link, as a cookie, or as
 * `Authorization: Bearer`. A check for bearer tokens alone, such as hono's, would refuse the first two.
 */
export function tokenAccess(token: string, port: () => number): Access {
  const expected = digest(token)
  const matches = (given: string | null | undefined) =>
    given !== null && given !== undefined && timingSafeEqual(digest(given), expected)
  return {
    judge(request, url, isListed) {
      // Browsers send cookies to every port of a host. One that was set over HTTPS is at least never sent in the clear.
      const isSecure = 'encrypted' in request.socket || request.headers['x-forwarded-proto'] === 'https'
      const name = `${isSecure ? '__Host-' : ''}murmur-${port()}`
      const known = matches(cookie(request, name)) || matches(bearer(request))
      // A plus sign that was pasted into an address arrives as a space.
      const linked = matches(url.searchParams.get('token')?.replaceAll(' ', '+'))
      if (known && !linked) return crossSite(request, isListed && matches(bearer(request))) ?? { allowed: true }
      if (linked)
        return {
          allowed: true,
          setCookie: `${name}=${token}; HttpOnly; SameSite=Strict; Path=/${isSecure ? '; Secure' : ''}`,
        }
      return {
        allowed: false,
        status: 401,
        code: 'TOKEN_NEEDED',
        message: 'Expected a token: open the link that murmur printed, or send it as Authorization: Bearer <token>',
      }
    },
  }
}

/**
 * Refuses a request from a page of another site, which may link here, but may neither read nor post a form. Browsers
 * say where a request comes from.
 */
function crossSite({ headers, method }: IncomingMessage, isListed = false): Verdict | undefined {
  const link = headers['sec-fetch-mode'] === 'navigate' && (method === 'GET' || method === 'HEAD')
  if (isListed || link || !isForeign(headers, method)) return undefined
  return { allowed: false, status: 403, code: 'CROSS_SITE', message: 'Refused: the request comes from another site' }
}

/** Whether a request comes from another application. To a browser, another port of this host is the same site. */
function isForeign({ origin, host, ...headers }: IncomingMessage['headers'], method: string | undefined): boolean {
  const site = headers['sec-fetch-site']
  if (site !== undefined) return site === 'cross-site' || site === 'same-site'
  // Over plain HTTP only the origin tells. JSON needs a preflight anyway, and is exempt because a proxy may have rewritten Host.
  if (method !== 'POST' || origin === undefined || /^application\/json\s*(;|$)/.test(headers['content-type'] ?? ''))
    return false
  return URL.parse(origin)?.host !== host
}

function hostName(header: string | undefined): string | undefined {
  if (header === undefined) return undefined
  return /^(\[[0-9a-f:.]+\]|[^:[\]/@\s]+)(?::\d{1,5})?$/i.exec(header)?.[1]
}

/** Hashes a token. Hashes have equal lengths, so that a comparison always takes the same time. */
function digest(text: string): Buffer {
  return createHash('sha256').update(text).digest()
}

function cookie({ headers }: IncomingMessage, name: string): string | undefined {
  const pairs = (headers.cookie ?? '').split(';').map(pair => pair.trim())
  return pairs.find(pair => pair.startsWith(`${name}=`))?.slice(name.length + 1)
}

function bearer({ headers }: IncomingMessage): string | undefined {
  return /^Bearer (\S+)$/i.exec(headers.authorization ?? '')?.[1]
}
