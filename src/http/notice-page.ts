import { createHash } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import { text } from 'node:stream/consumers'
import { html, raw } from 'hono/html'

/** The small pages that people get in place of an error's JSON, and on the way from a link to its page. */

/** Whether a person has opened an address in a browser. Only then does a request put HTML first. */
export function isFromPerson({ method, headers }: IncomingMessage): boolean {
  return method === 'GET' && (headers.accept ?? '').startsWith('text/html,application/xhtml+xml')
}

/** A page needs no other file, since it also goes to those who are refused every file. */
const STYLE = `:root{color-scheme:light dark}body{font:1rem/1.5 system-ui,sans-serif;margin:0}
main{box-sizing:border-box;max-width:36rem;margin:12vh auto 0;padding:0 1rem;overflow-wrap:anywhere}h1{font-size:1.5rem}
form{display:flex;gap:.5rem}input{flex:1;min-width:0}input,button{font:inherit;padding:.4rem .7rem}`

/**
 * A browser withholds a `SameSite=Strict` cookie from a navigation that another site began, and from its redirects and
 * reloads. A navigation that this script begins has the cookie. The script retains the address's fragment, which a
 * server never sees. It changes the address first, because going to the same one would only scroll.
 */
const SCRIPT = `const address = new URL(location.href)
address.searchParams.delete('token')
const go = () => {
  history.replaceState(null, '', '?opening')
  location.replace(address)
}
const form = document.querySelector('form')
form?.addEventListener('submit', event => {
  event.preventDefault()
  const given = form.token.value.trim()
  address.searchParams.set('token', URL.parse?.(given)?.searchParams.get('token') ?? given)
  go()
})
if (document.getElementById('opening')) go()
else if (form && address.pathname.endsWith('/')) fetch(address, { method: 'HEAD' }).then(({ ok }) => ok && go())`

const hashOf = (source: string): string => `'sha256-${createHash('sha256').update(source).digest('base64')}'`

export const NOTICE_HEADERS = {
  'content-type': 'text/html; charset=utf-8',
  'content-security-policy': `default-src 'none'; script-src ${hashOf(SCRIPT)}; style-src ${hashOf(STYLE)}; img-src data:; connect-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'`,
} as const

function page(title: string, body: ReturnType<typeof html>): string {
  return String(html`<!doctype html><html lang="en"><head><meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1"><title>${title} · Murmuration</title>
<link rel="icon" href="data:,"><style>${raw(STYLE)}</style></head>
<body><main><h1>${title}</h1>${body}</main><script>${raw(SCRIPT)}</script></body></html>`)
}

/** The page that leads from a link with the right token to the same address without it. */
export const openingPage = (): string =>
  page('Opening…', html`<p id="opening">If nothing happens, allow JavaScript, or <a href="?">go on</a>.</p>`)

/** The page that asks for the token. @param wasGiven whether the address had a wrong one */
export function keyPage(wasGiven: boolean): string {
  const why = wasGiven
    ? 'It may be mistyped or cut off, or the server has started again with a new one.'
    : 'This browser does not have it, or no longer has the cookie that held it.'
  return page(
    wasGiven ? 'This key is not the right one' : 'This page needs a key',
    html`<p>${why} Open the link that murmur printed when it started, or paste the link or its key here.</p>
<form><input name="token" type="password" aria-label="Link or key" required autofocus><button>Open</button></form>`,
  )
}

/** The page for any other error, with the way on. */
export function errorPage(status: number, message: string): string {
  if (status === 404)
    return page('Nothing is here', html`<p>${message}.</p><p><a href="/">Go to the start page</a></p>`)
  return page('This page cannot be shown', html`<p>${message}.</p><p><a href="">Try again</a></p>`)
}

/** Turns a route's error from JSON into a page. Any other response stays as it is. */
export async function withErrorPage(response: Response): Promise<Response> {
  const { status, headers, body } = response
  if (status < 400 || !body || !headers.get('content-type')?.startsWith('application/json')) return response
  const encoding = headers.get('content-encoding') as 'gzip' | 'deflate' | null
  const json = await text(encoding ? body.pipeThrough(new DecompressionStream(encoding)) : body)
  const { error } = JSON.parse(json) as { error?: { message?: string } }
  const message = error?.message ?? `The server answered ${status}`
  return new Response(errorPage(status, message), { status, headers: NOTICE_HEADERS })
}
