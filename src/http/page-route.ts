import type { Context } from 'hono'
import { etag } from 'hono/etag'
import { errorBody, type Routes } from './http-server.ts'
import { isFromPerson, NOTICE_HEADERS, openingPage } from './notice-page.ts'
import type { PageFiles } from './page-files.ts'

/**
 * Adds the routes of the page's files. Call it last, since they match every path. @param index the file that `/`
 * answers
 */
export function addPage(routes: Routes, files: PageFiles, index: string): void {
  routes.get('*', etag({ weak: true }), async c => {
    if (c.req.query('token') !== undefined) return withoutToken(c)
    const file = await files.file(c.req.path === '/' ? index : c.req.path)
    return file ? c.body(file.text, 200, file.headers) : c.notFound()
  })
  routes.all('*', c =>
    c.json(errorBody('METHOD_REFUSED', 'Only GET and HEAD are answered'), 405, { allow: 'GET, HEAD' }),
  )
}

/** Leads to the address without its token, which the server has set as a cookie by now. */
function withoutToken(c: Context): Response {
  // A redirect would arrive without the cookie if the link was on another site.
  if (isFromPerson(c.env.incoming)) return c.body(openingPage(), 200, NOTICE_HEADERS)
  const { pathname, searchParams } = new URL(c.req.url)
  searchParams.delete('token')
  // Two slashes at the beginning would name another host.
  return c.redirect(`${pathname.replace(/^\/+/, '/')}${searchParams.size > 0 ? `?${searchParams}` : ''}`, 303)
}
