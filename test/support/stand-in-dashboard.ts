import { createServer, type ServerResponse } from 'node:http'
import { fileURLToPath } from 'node:url'
import { SHARED_MODULES } from '../../src/dashboard/server/dashboard.ts'
import { pageFiles } from '../../src/http/page-files.ts'
import { reservedPort } from './reserved-port.ts'
import type { SyntheticSwarm } from './synthetic-swarm.ts'

/** Serves the page, and a made-up swarm in the shapes of the dashboard's API. */
export interface StandInDashboard {
  readonly url: string
  /** What goes wrong from now on: why moments are refused, why the records can no longer be read, the share read so far. */
  readonly fails: { state?: string; source?: string; indexed?: number }
  /** Cuts all connections and answers no more, or answers again on the same port. */
  setReachable(reachable: boolean): Promise<void>
  close(): Promise<void>
}

export interface StandInInit {
  swarm: SyntheticSwarm
  /** The latest moment there is, milliseconds since the Unix epoch. */
  end: () => number
  mode: 'live' | 'replay'
  /** Milliseconds between messages of the stream. */
  everyMs?: number
}

export async function standInDashboard(init: StandInInit): Promise<StandInDashboard> {
  const { swarm, end, mode } = init
  const files = await pageFiles(fileURLToPath(new URL('../../src/dashboard/page', import.meta.url)), SHARED_MODULES)

  const fails: StandInDashboard['fails'] = {}
  const run = () => {
    const info = { ...swarm.run(end()), indexed: fails.indexed ?? 1 }
    if (fails.source === undefined) return info
    return { ...info, sources: [{ ...info.sources[0]!, state: 'failed', problem: fails.source }] }
  }
  const json = (response: ServerResponse, body: unknown, status = 200) => {
    response.statusCode = status
    response.setHeader('content-type', 'application/json')
    response.end(JSON.stringify(body))
  }

  function stream(response: ServerResponse, query: URLSearchParams): void {
    response.writeHead(200, { 'content-type': 'text/event-stream', 'cache-control': 'no-store' })
    const started = Date.now()
    const at = query.has('at') ? Number(query.get('at')) : undefined
    const speed = Number(query.get('speed') ?? 1)
    let reached = at ?? end()
    const session = at === undefined ? 'live' : 'replay'
    const send = (event: string, body: unknown) =>
      response.write(`event: ${event}\nid: ${session}.${reached}\ndata: ${JSON.stringify(body)}\n\n`)
    const since = Number(query.get('since')?.slice('live.'.length) ?? reached)
    const missed = { exchanges: swarm.exchanges(since, reached), entries: [] }
    send('snapshot', { run: run(), state: swarm.state(reached), missed })
    const timer = setInterval(() => {
      const next = at === undefined ? end() : Math.min(end(), at + speed * (Date.now() - started))
      if (next > reached) {
        const { health, peers, edges, totals, alerts } = swarm.state(next)
        const exchanges = swarm.exchanges(reached, next).slice(-256)
        reached = next
        send('delta', {
          time: next,
          health,
          peers,
          edges,
          forgotten: [],
          exchanges,
          exchangesOmitted: 0,
          entries: [],
          totals,
          alerts,
        })
        send('run', run())
      }
      if (mode === 'live' || reached < end()) return
      send('end', { time: reached })
      response.end()
    }, init.everyMs ?? 250)
    response.on('close', () => clearInterval(timer))
  }

  async function file(response: ServerResponse, path: string): Promise<void> {
    const found = await files.file(path)
    if (!found) return json(response, { error: { code: 'NOT_FOUND', message: 'Nothing is served at this path' } }, 404)
    response.writeHead(200, found.headers)
    response.end(found.text)
  }

  const server = createServer((request, response) => {
    const { pathname, searchParams } = new URL(request.url!, 'http://localhost')
    const at = searchParams.has('at') ? Number(searchParams.get('at')) : end()
    if (pathname === '/api/run') json(response, run())
    else if (pathname === '/api/state' && fails.state !== undefined)
      json(response, { error: { code: 'INDEXING', message: fails.state } }, 503)
    else if (pathname === '/api/state') json(response, swarm.state(at))
    else if (pathname === '/api/peer') json(response, swarm.peer(searchParams.get('id') ?? '', at))
    else if (pathname === '/api/curves') json(response, swarm.curves(end()))
    else if (pathname === '/api/events') json(response, { entries: [], more: false })
    else if (pathname === '/api/stream') stream(response, searchParams)
    else if (pathname === '/api/alerts') json(response, { time: at, alerts: swarm.alerts(at) })
    else void file(response, pathname === '/' ? '/index.html' : pathname)
  })
  const listen = (port: number) => new Promise<void>(resolve => server.listen(port, '127.0.0.1', resolve))
  const stop = () =>
    new Promise<void>(resolve => {
      if (!server.listening) return resolve()
      server.close(() => resolve())
      server.closeAllConnections()
    })
  const port = await reservedPort()
  await listen(port)
  return {
    url: `http://127.0.0.1:${port}/`,
    fails,
    setReachable: reachable => (reachable ? listen(port) : stop()),
    close: stop,
  }
}
