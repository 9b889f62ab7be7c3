import type { IncomingMessage, OutgoingHttpHeaders } from 'node:http'
import prettyBytes from 'pretty-bytes'
import * as z from 'zod'
import { type ErrorCode, MurmurError, messageOf } from '../../core/errors.ts'
import { ConnectError } from '../../core/outbound/connect-error.ts'
import { systemClock } from '../../core/time/clock.ts'
import { ForeignResponse, readJsonBody } from './http-request.ts'
import { formatHubName, type HubName, isCommit, staysInside, withKind } from './hub-name.ts'
import { hubRequest, RATE_LIMIT, secondsAskedFor } from './hub-request.ts'
import type { HubSettings } from './hub-settings.ts'

export interface HubFile {
  commit: string
  path: string
  bytes: number
  /** SHA-256 of a large file, or git's SHA-1 of a small one. Undefined where the Hub hides it, as for a gated model. */
  hash: string | undefined
}

export interface Listing {
  commit: string
  files: readonly HubFile[]
}

const revisionSchema = z.object({ sha: z.string().refine(isCommit) })
const treeSchema = z.array(
  z.object({
    type: z.string(),
    path: z.string(),
    size: z.int().min(0).default(0),
    oid: z.string(),
    lfs: z.object({ oid: z.string() }).nullish(),
  }),
)

const HASH = /^([0-9a-f]{40}|[0-9a-f]{64})$/
const MOST_PAGES = 50

/** The largest file that the Hub serves over plain HTTP, as `MAX_HTTP_DOWNLOAD_SIZE` of huggingface_hub says. */
const LARGEST_FILE = 50e9

/** The statuses after which huggingface_hub asks again, apart from 429, for which `hubRequest` has waited already. */
const PASSING_STATUSES = [408, 500, 502, 503, 504]

/** Milliseconds before each further attempt. */
const PAUSES = [500, 2000, 4000, 8000, 8000]

/**
 * Reads a repository with plain GETs. Commit and hashes come from the API, because mirrors drop the headers that carry them.
 * Its methods throw MurmurError `MODEL_MISSING`, `MODEL_GATED` or `DOWNLOAD_FAILED`, or the signal's reason.
 */
export class HubRepository {
  readonly #settings: HubSettings
  readonly name: HubName
  #hasAnswered = false

  constructor(settings: HubSettings, name: HubName) {
    this.#settings = settings
    this.name = name
  }

  /** The commit that the revision points to now, and its files. */
  async list(signal: AbortSignal): Promise<Listing> {
    const api = `api/${withKind(this.name.repository)}`
    try {
      const revision = `${api}/revision/${encodeURIComponent(this.name.revision)}`
      const { sha: commit } = (await this.#getJson(revision, revisionSchema, signal)).body
      const files: HubFile[] = []
      let query: string | undefined = '?recursive=true'
      for (let page = 0; query !== undefined; page++) {
        if (page === MOST_PAGES) throw new Error('the repository has too many files')
        const path: string = `${api}/tree/${commit}${query}`
        const { body, link } = await this.#getJson(path, treeSchema, signal)
        files.push(...filesIn(body, commit))
        // Only the query: a mirror's link may name the original host.
        query = /<[^>?]*(\?[^>]*)>;\s*rel="next"/.exec(link)?.[1]
      }
      return { commit, files }
    } catch (error) {
      signal.throwIfAborted()
      throw this.failure(error)
    }
  }

  /** Yields exactly the bytes of a file from `begin` up to `end`. After a failure it goes on where it was. */
  async *read(file: HubFile, begin: number, end: number, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    this.requireFetchable(file)
    for (let position = begin, failures = 0; position < end; ) {
      try {
        for await (const chunk of this.#readOnce(file, position, end, signal)) {
          position += chunk.length
          if (chunk.length > 0) failures = 0
          yield chunk
        }
      } catch (error) {
        await this.#pauseOrThrow(error, failures++, signal)
      }
    }
  }

  /** Refuses a file that is too large for plain HTTP, whose failure would look like the network's. */
  requireFetchable({ path, bytes }: HubFile): void {
    if (bytes <= LARGEST_FILE) return
    throw new MurmurError({
      code: 'DOWNLOAD_FAILED',
      message: `${path} of ${this.name.repository} has ${prettyBytes(bytes)}, and the Hub serves at most ${prettyBytes(LARGEST_FILE)} a file over plain HTTP: fetch it with \`hf download\`, whose cache murmur shares, or choose a version in several parts`,
      details: { model: this.name.repository, bytes },
    })
  }

  /** Reads a range with one request, also from a server that ignores ranges. */
  async *#readOnce(file: HubFile, begin: number, end: number, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    const path = `${this.name.repository}/resolve/${file.commit}/${file.path.split('/').map(encodeURIComponent).join('/')}`
    const headers = end - begin < file.bytes ? { range: `bytes=${begin}-${end - 1}` } : {}
    const response = await this.#get(path, headers, signal)
    let position = response.statusCode === 206 ? begin : 0
    for await (const chunk of response as AsyncIterable<Buffer>) {
      yield chunk.subarray(Math.max(0, begin - position), end - position)
      position += chunk.length
      if (position >= end) return
    }
    throw new Error(`${file.path} ended after ${position} of ${file.bytes} bytes`)
  }

  async #getJson<T>(path: string, schema: z.ZodType<T>, signal: AbortSignal): Promise<{ body: T; link: string }> {
    for (let failures = 0; ; failures++) {
      try {
        const response = await this.#get(path, {}, signal)
        return { body: await readJsonBody(response, schema), link: String(response.headers.link) }
      } catch (error) {
        await this.#pauseOrThrow(error, failures, signal)
      }
    }
  }

  /**
   * Waits before another attempt if a failure may pass, and otherwise throws it. As in huggingface_hub, a Hub that has
   * never answered is not waited for, so that a machine without a network learns so at once.
   */
  async #pauseOrThrow(error: unknown, failures: number, signal: AbortSignal): Promise<void> {
    signal.throwIfAborted()
    const details = error instanceof MurmurError ? (error.details as { status?: number; seconds?: number }) : undefined
    const mayPass = details
      ? PASSING_STATUSES.includes(details.status ?? 0)
      : this.#hasAnswered && !(error instanceof ForeignResponse)
    const seconds = details?.seconds ?? 0
    if (!mayPass || failures === PAUSES.length || seconds > RATE_LIMIT.longestSeconds) throw this.failure(error)
    await (this.#settings.clock ?? systemClock).sleep(Math.max(PAUSES[failures]!, 1000 * seconds), signal)
  }

  failure(cause: unknown): MurmurError {
    return cause instanceof MurmurError ? cause : downloadFailed(this.#settings, this.name, cause)
  }

  async #get(path: string, headers: OutgoingHttpHeaders, signal: AbortSignal): Promise<IncomingMessage> {
    const response = await hubRequest(this.#settings, path, headers, signal)
    this.#hasAnswered = true
    if (response.statusCode === 200 || response.statusCode === 206) return response
    response.destroy()
    throw refusal(this.#settings, this.name, response)
  }
}

function filesIn(tree: z.output<typeof treeSchema>, commit: string): HubFile[] {
  return tree
    .filter(({ type, path }) => type === 'file' && staysInside(path))
    .map(({ path, size, oid, lfs }) => ({ commit, path, bytes: size, hash: HASH.exec(lfs?.oid ?? oid)?.[0] }))
}

/** What an HTTP status other than success means for the user. */
function refusal(settings: HubSettings, name: HubName, response: IncomingMessage): MurmurError {
  const { statusCode, headers } = response
  const { endpoint, token, profile } = settings
  const { repository, revision } = name
  const error = (code: ErrorCode, message: string) =>
    new MurmurError({ code, message, details: { model: repository, status: statusCode } })
  const source = profile ? 'HF_PROFILE' : 'HF_TOKEN or `hf auth login`'
  const access = token || profile ? `check that your token (${source}) may read it` : 'set HF_TOKEN'
  const reason = headers['x-error-code']
  if (reason === 'GatedRepo') {
    const page = `https://huggingface.co/${repository}`
    return error('MODEL_GATED', `The model ${repository} is gated: request access at ${page}, and ${access}`)
  }
  if (reason === 'RevisionNotFound') {
    return error('MODEL_MISSING', `The model ${repository} has no branch, tag or commit ${revision}`)
  }
  // The Hub answers 401 for unknown repositories too, so as not to reveal private ones.
  if ([401, 403, 404].includes(statusCode!)) {
    const missing = `Found no model ${formatHubName(name)} on this machine or on ${endpoint.host} (HTTP ${statusCode})`
    return error('MODEL_MISSING', `${missing}: check the name; if it is private or gated, ${access}`)
  }
  if (statusCode === 429) {
    const remedy = token ? 'try again later' : 'set HF_TOKEN, without which everyone at your address shares one limit'
    return error(
      'DOWNLOAD_FAILED',
      `Could not download ${formatHubName(name)} from ${endpoint.host} (HTTP 429, too many requests): ${remedy}`,
    )
  }
  return downloadFailed(settings, name, `HTTP ${statusCode}`, {
    status: statusCode,
    seconds: secondsAskedFor(response),
  })
}

function downloadFailed({ endpoint }: HubSettings, name: HubName, cause: unknown, details: object = {}): MurmurError {
  // A host with several addresses fails with one error for each, and no message of its own.
  const reason = messageOf(cause instanceof AggregateError ? cause.errors[0] : cause)
  const remedy = cause instanceof ConnectError ? cause.remedy : 'check the network, HTTPS_PROXY and HF_ENDPOINT'
  return new MurmurError({
    code: 'DOWNLOAD_FAILED',
    message: `Could not download ${formatHubName(name)} from ${endpoint.host} (${reason}): ${remedy}; the same command resumes`,
    details: { model: name.repository, reason, ...details },
    cause,
  })
}
