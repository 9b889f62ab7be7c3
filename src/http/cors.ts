import type { IncomingMessage, ServerResponse } from 'node:http'

/**
 * Lets the page that sent a request read the response, if its origin is listed. Cookies are not allowed, so the page
 * needs the key.
 * @param origins the listed origins; `*` stands for all
 * @returns whether the request's origin is listed
 */
export function shareWithOrigin(
  origins: readonly string[],
  { headers }: IncomingMessage,
  response: ServerResponse,
): boolean {
  if (origins.length > 0) response.setHeader('vary', 'origin')
  if (headers.origin === undefined || !origins.some(each => each === '*' || each === headers.origin)) return false
  response.setHeader('access-control-allow-origin', headers.origin)
  response.setHeader('access-control-expose-headers', 'retry-after')
  return true
}

/** Allows whichever headers are asked for, since each SDK adds its own. */
export function answerPreflight({ headers }: IncomingMessage, response: ServerResponse): void {
  response.writeHead(204, {
    'access-control-allow-methods': 'GET, POST',
    'access-control-allow-headers': headers['access-control-request-headers'] ?? '',
    'access-control-allow-private-network': 'true',
    'access-control-max-age': '600',
  })
  response.end()
}
