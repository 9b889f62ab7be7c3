import type { HttpBindings } from '@hono/node-server'
import { type Context, Hono } from 'hono'
import { compress } from 'hono/compress'
import { etag } from 'hono/etag'
import { renderSVG } from 'uqr'
import * as z from 'zod'
import { isErrorCode, messageOf } from '../../core/errors.ts'
import { isLoopback } from '../../http/access.ts'
import { errorBody, type Routes } from '../../http/http-server.ts'
import type { PageFiles } from '../../http/page-files.ts'
import { addPage } from '../../http/page-route.ts'
import type { JoinLink } from '../api/join.ts'
import type { MetricsPage } from '../metrics/metrics-page.ts'
import { peerDetail } from '../view/peer-state.ts'
import type { RunView } from '../view/run-view.ts'
import { alertHistory, swarmState } from '../view/swarm-state.ts'
import { atQuery, eventsQuery, exchangesQuery, peerQuery } from './query.ts'
import type { StreamRoute } from './stream-route.ts'

export interface RunRoutesInit {
  view: RunView
  stream: StreamRoute
  files: PageFiles
  /** What `/metrics` answers; without it the path does not exist. */
  metrics: MetricsPage | undefined
  /** How many leading parts of each path are not the run's own, such as two of `/run/alone/api/state`. @default 0 */
  skip?: number
}

/** Creates all routes about one run: the API, metrics and the page. */
export function runRoutes({ view, stream, files, metrics, skip }: RunRoutesInit): Routes {
  const routes = newRoutes(skip)
  routes.use(compress())
  routes.get('/api/stream', c => stream.open(c))
  addStateRoutes(routes, view)
  routes.get('/healthz', c => c.json({ status: 'ok' }))
  if (metrics) {
    routes.get('/metrics', async c => c.body(await metrics.text(view), 200, { 'content-type': metrics.contentType }))
  }
  addPage(routes, files, '/index.html')
  return routes
}

/** Routes that answer errors as the API does. */
export function newRoutes(skip = 0): Routes {
  const getPath = ({ url }: Request) =>
    `/${new URL(url).pathname
      .split('/')
      .slice(1 + skip)
      .join('/')}`
  const routes: Routes = new Hono({ getPath })
  routes.onError(failure)
  routes.notFound(c => c.json(errorBody('NOT_FOUND', 'Nothing is served at this path'), 404))
  return routes
}

function addStateRoutes(routes: Routes, view: RunView): void {
  const { timeline } = view.source
  routes.get('/api/run', c => c.json(view.info()))
  routes.get('/api/join', c => joinLink(c, view.source.joinUrl))
  routes.get('/api/state', async c => {
    const { swarm, at } = await view.swarmAt(atQuery.parse(c.req.query()).at, c.req.raw.signal)
    return c.json(swarmState(swarm, at, view.context()))
  })
  routes.get('/api/alerts', async c => {
    const { swarm, at } = await view.swarmAt(atQuery.parse(c.req.query()).at, c.req.raw.signal)
    return c.json(alertHistory(swarm, at, view.context()))
  })
  routes.get('/api/peer', async c => {
    const { id, at: asked } = peerQuery.parse(c.req.query())
    const { swarm, at } = await view.swarmAt(asked, c.req.raw.signal)
    const detail = peerDetail(swarm, id, at, view.context())
    return detail ? c.json(detail) : c.json(errorBody('PEER_UNKNOWN', 'This peer has no records up to that time'), 404)
  })
  routes.get('/api/curves', etag({ weak: true }), c => c.json(timeline.curves(), 200, { 'cache-control': 'no-cache' }))
  routes.get('/api/exchanges', async c => {
    const { from, to, limit } = exchangesQuery.parse(c.req.query())
    return c.json(await timeline.exchanges(from, to, limit, c.req.raw.signal))
  })
  routes.get('/api/events', c => {
    const { before, limit } = eventsQuery.parse(c.req.query())
    return c.json(timeline.feed(before, limit))
  })
}

function failure(error: unknown, c: Context): Response {
  if (error instanceof z.ZodError) {
    const [issue] = error.issues
    const message = `${issue?.path.join('.') ?? 'query'}: ${issue?.message ?? 'invalid'}`
    return c.json(errorBody('QUERY_INVALID', message), 400)
  }
  if (isErrorCode(error, 'TIMED_OUT')) {
    return c.json(errorBody('INDEXING', 'The records up to that moment are still being indexed'), 503)
  }
  return c.json(errorBody('FAILED', messageOf(error)), 500)
}

/** Answers `/api/join`. */
function joinLink(c: Context<{ Bindings: HttpBindings }>, url: string | undefined): Response {
  if (url === undefined) return c.json(errorBody('NO_PAGE', 'No browser can join: start the peer with --web'), 404)
  const isForwarded = ['forwarded', 'x-forwarded-for', 'via'].some(name => c.req.header(name) !== undefined)
  if (isForwarded || !isLoopback(c.env.incoming.socket.remoteAddress ?? '')) {
    const message = 'The link is an invitation: open the dashboard on the machine that serves it'
    return c.json(errorBody('LINK_HIDDEN', message), 403)
  }
  const link: JoinLink = { url, code: isLoopback(new URL(url).hostname) ? null : renderSVG(url, { border: 2 }) }
  return c.json(link)
}
