import { Hono } from 'hono'
import { HttpServer, type Routes } from './http-server.ts'

export interface Health {
  /** One word for people: `starting`, `training`, `broken`. */
  status: string
  /** Whether the process is alive. It is false if only a restart helps. */
  live: boolean
  /** Whether the process does its work now. */
  ready: boolean
}

/** A part of a process that a scheduler should know about. */
export interface Probed {
  health(): Health
  /** Returns metrics in Prometheus' text format. They are served without a key, so nothing in them may be private. */
  metrics?(): Promise<string>
}

const STARTING: Health = { status: 'starting', live: true, ready: false }
const STOPPING: Health = { status: 'stopping', live: true, ready: false }

/** Liveness and readiness on a port of their own, which answers without a key and before any model is downloaded. */
export class Probes {
  readonly #parts: Probed[] = []
  readonly #stopping: AbortSignal
  readonly server: HttpServer

  constructor(where: { host?: string; port: number }, stopping: AbortSignal) {
    this.#stopping = stopping
    const routes: Routes = new Hono()
    for (const [path, check] of [
      ['/healthz', 'live'],
      ['/readyz', 'ready'],
    ] as const) {
      routes.get(path, c => {
        const health = this.#health()
        return c.json({ status: health.status }, health[check] ? 200 : 503)
      })
    }
    routes.get('/metrics', async c => {
      const pages = await Promise.all(this.#parts.map(part => part.metrics?.() ?? ''))
      return c.body(pages.join(''), 200, { 'content-type': 'text/plain; version=0.0.4; charset=utf-8' })
    })
    this.server = new HttpServer(routes, { ...where, access: { judge: () => ({ allowed: true }) } })
  }

  add(part: Probed): void {
    this.#parts.push(part)
  }

  /** Returns the health of the worst part. */
  #health(): Health {
    if (this.#stopping.aborted) return STOPPING
    const all = this.#parts.map(part => part.health())
    return all.find(({ live }) => !live) ?? all.find(({ ready }) => !ready) ?? all[0] ?? STARTING
  }
}
