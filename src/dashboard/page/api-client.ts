import type { AlertHistory } from '../api/alert.ts'
import type { Curves } from '../api/curves.ts'
import type { FeedPage } from '../api/feed.ts'
import type { JoinLink } from '../api/join.ts'
import type { PeerDetail } from '../api/peer-detail.ts'
import type { RunInfo } from '../api/run.ts'
import type { RunList, RunRecord } from '../api/runs.ts'
import type { SwarmState } from '../api/state.ts'
import type { ApiError } from '../api/stream.ts'

/** The server refused a request, with its reason. */
export class ApiFailure extends Error {
  readonly status: number
  readonly code: string

  constructor(status: number, code: string, message: string) {
    super(message)
    this.name = 'ApiFailure'
    this.status = status
    this.code = code
  }
}

const TIMEOUT_MS = 15_000

/** Asks the server that the page came from. Rejects with ApiFailure, or what `fetch` rejects with. */
export const api = {
  state: (at: number | undefined, signal: AbortSignal) => get<SwarmState>('api/state', { at }, signal),
  peer: (id: string, at: number | undefined, signal: AbortSignal) => get<PeerDetail>('api/peer', { id, at }, signal),
  alerts: (at: number | undefined, signal: AbortSignal) => get<AlertHistory>('api/alerts', { at }, signal),
  run: (signal: AbortSignal) => get<RunInfo>('api/run', {}, signal),
  join: (signal: AbortSignal) => get<JoinLink>('api/join', {}, signal),
  curves: (signal: AbortSignal) => get<Curves>('api/curves', {}, signal),
  events: (before: number, limit: number, signal: AbortSignal) =>
    get<FeedPage>('api/events', { before, limit }, signal),
  runs: (signal: AbortSignal) => get<RunList>('api/runs', {}, signal),
  record: (run: string, signal: AbortSignal) => get<RunRecord>('api/runs/record', { run }, signal),
}

type Query = Readonly<Record<string, string | number | undefined>>

async function get<T>(path: string, query: Query, signal: AbortSignal): Promise<T> {
  const fields = new URLSearchParams()
  for (const [name, value] of Object.entries(query)) if (value !== undefined) fields.set(name, String(value))
  const deadline = AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)])
  const response = await fetch(fields.size > 0 ? `${path}?${fields}` : path, { signal: deadline })
  // The cookie is gone, or the server has a new token. It answers a reload with a page that asks for it.
  if (response.status === 401) location.reload()
  // A body that is no JSON, such as a proxy's error page, becomes a failure below.
  const body: unknown = await response.json().catch(() => undefined)
  if (response.ok && body !== undefined) return body as T
  const error = (body as ApiError | undefined)?.error
  throw new ApiFailure(
    response.status,
    error?.code ?? 'UNKNOWN',
    error?.message ?? `The server answered ${response.status}`,
  )
}
