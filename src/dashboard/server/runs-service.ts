import type { Context } from 'hono'
import { compress } from 'hono/compress'
import { etag } from 'hono/etag'
import type { Clock } from '../../core/time/clock.ts'
import { errorBody, type Routes } from '../../http/http-server.ts'
import type { PageFiles } from '../../http/page-files.ts'
import { addPage } from '../../http/page-route.ts'
import type { RunRecord } from '../api/runs.ts'
import { Recent } from '../runs/recent.ts'
import { RunCurves } from '../runs/run-curves.ts'
import { type RecordedRun, type RunsDirectory, recordingOf } from '../runs/runs-directory.ts'
import { RunDirectorySource } from '../sources/run-directory-source.ts'
import { recordQuery } from './query.ts'
import { newRoutes } from './routes.ts'
import { RunService } from './run-service.ts'

export interface RunsServiceComponents {
  clock: Clock
  runs: RunsDirectory
  files: PageFiles
}

/** The most dashboards that are held open; that of a large run takes some 300 MB. */
const MAX_OPEN = 6

/** The most runs whose curves are held, in about a megabyte each. */
const MAX_CURVES = 32

/** Serves a directory with several runs: their list, their curves, and the dashboard of each below `/run/<id>/`. */
export class RunsService {
  readonly routes: Routes
  readonly #components: RunsServiceComponents
  readonly #version: string
  // A dashboard that failed to open has told its client, and leaves nothing to close.
  readonly #dashboards = new Recent<Promise<OpenRun>>(MAX_OPEN, run => void run.then(close, () => {}))
  readonly #curves = new Recent<RunCurves>(MAX_CURVES)

  constructor(components: RunsServiceComponents, { version }: { version: string }) {
    const { runs, files } = components
    this.#components = components
    this.#version = version
    const routes = newRoutes()
    routes.all('/run/:id/*', c => this.#dashboard(c, c.req.param('id')))
    routes.use(compress())
    routes.get('/api/runs', etag({ weak: true }), async c => c.json(await runs.list(), 200, REVALIDATE))
    routes.get('/api/runs/record', etag({ weak: true }), c => this.#record(c))
    routes.get('/healthz', c => c.json({ status: 'ok' }))
    addPage(routes, files, '/runs.html')
    this.routes = routes
  }

  /** Closes all dashboards. Idempotent. */
  async stop(): Promise<void> {
    this.#dashboards.clear()
  }

  async #record(c: Context): Promise<Response> {
    const { run: id } = recordQuery.parse(c.req.query())
    const run = await this.#components.runs.run(id)
    if (!run) return unknownRun(c, id)
    // Another run may be recorded in the same folder later.
    const known = this.#curves.get(`${recordingOf(run)} ${id}`, () => new RunCurves())
    const curves = await known.upToNow(run, c.req.raw.signal)
    const record: RunRecord = {
      summary: run.summary,
      specification: run.specification ?? null,
      curves: { ...curves, peers: [] },
    }
    return c.json(record, 200, REVALIDATE)
  }

  async #dashboard(c: Context, id: string): Promise<Response> {
    if (new URL(c.req.url).pathname.split('/').length < 4) {
      return c.redirect(`/run/${encodeURIComponent(id)}/`)
    }
    const run = await this.#components.runs.run(id)
    if (!run) return unknownRun(c, id)
    // The run that was known by this id may have got another one, or the next round may have taken over its folder.
    if (run.summary.id !== id) this.#dashboards.delete(id)
    const key = run.summary.id
    const opening = this.#dashboards.get(key, () => this.#open(run))
    try {
      const { recording, service } = await opening
      if (recording === recordingOf(run)) return await service.routes.fetch(c.req.raw, c.env)
      this.#dashboards.delete(key)
      return await (await this.#dashboards.get(key, () => this.#open(run))).service.routes.fetch(c.req.raw, c.env)
    } catch (error) {
      this.#dashboards.delete(key)
      throw error
    }
  }

  async #open(run: RecordedRun): Promise<OpenRun> {
    const { summary, files, directory } = run
    const { clock, runs, files: page } = this.#components
    const { id } = summary
    const find = async () => (await runs.run(id))?.files ?? files
    const source = new RunDirectorySource({ clock }, { path: directory, find })
    await source.start(new AbortController().signal)
    const init = { version: this.#version, title: id, skip: 2 }
    return { recording: recordingOf(run), source, service: new RunService({ clock, source, files: page }, init) }
  }
}

interface OpenRun {
  readonly recording: string
  readonly source: RunDirectorySource
  readonly service: RunService
}

/** The browser asks again each time, and gets 304 while nothing has changed. */
const REVALIDATE = { 'cache-control': 'no-cache' } as const

async function close({ source, service }: OpenRun): Promise<void> {
  await service.stop()
  await source.stop()
}

function unknownRun(c: Context, id: string): Response {
  return c.json(errorBody('RUN_UNKNOWN', `No run is recorded in "${id}"`), 404)
}
