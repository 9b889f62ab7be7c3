import { randomBytes } from 'node:crypto'
import type { Clock } from '../../core/time/clock.ts'
import type { Routes } from '../../http/http-server.ts'
import type { PageFiles } from '../../http/page-files.ts'
import type { MetricsPage } from '../metrics/metrics-page.ts'
import type { Source } from '../sources/source.ts'
import { RunView } from '../view/run-view.ts'
import { LiveHub } from './live-hub.ts'
import { runRoutes } from './routes.ts'
import { StreamRoute } from './stream-route.ts'

export interface RunServiceComponents {
  clock: Clock
  /** The run's source, which the caller has started and also stops. */
  source: Source
  files: PageFiles
  /** What `/metrics` answers. */
  metrics?: MetricsPage
}

export interface RunServiceInit {
  /** The version of murmur that serves. */
  version: string
  /** What the run is called. @default its specification's name */
  title?: string
  /** See `RunRoutesInit`. */
  skip?: number
}

/** Serves one run: the page, its API and metrics. */
export class RunService {
  readonly routes: Routes
  readonly #stopping = new AbortController()
  readonly #live: Promise<void>

  constructor({ clock, source, files, metrics }: RunServiceComponents, { version, title, skip }: RunServiceInit) {
    const view = new RunView({ clock, source }, { version, title })
    const hub = new LiveHub({ clock, view, session: randomBytes(6).toString('hex') })
    const stream = new StreamRoute({ clock, view, hub })
    this.routes = runRoutes({ view, stream, files, metrics, skip })
    this.#live = hub.run(this.#stopping.signal)
  }

  /** Ends all streams. Idempotent. */
  async stop(): Promise<void> {
    this.#stopping.abort()
    await this.#live
  }
}
