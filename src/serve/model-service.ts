import type { HttpBindings } from '@hono/node-server'
import { type Context, Hono } from 'hono'
import { plainChat } from '../compute/data/chat/chat-template.ts'
import { ConstrainedDecoding } from '../compute/grammar/constrained-decoding.ts'
import type { Random } from '../core/math/random.ts'
import type { Clock } from '../core/time/clock.ts'
import { withDeadline } from '../core/time/deadline.ts'
import type { Routes } from '../http/http-server.ts'
import type { PageFiles } from '../http/page-files.ts'
import { addPage } from '../http/page-route.ts'
import type { Health, Probed } from '../http/probes.ts'
import type { GuestPlaces } from '../peer/answering/guest-places.ts'
import type { CostMeter } from '../peer/training/cost/cost-meter.ts'
import { AnswerRoute } from './answer-route.ts'
import { ServiceMetrics } from './metrics/service-metrics.ts'
import { chatFormat } from './protocol/chat-format.ts'
import { chatQuestion } from './protocol/chat-request.ts'
import { completionFormat } from './protocol/completion-format.ts'
import { completionQuestion } from './protocol/completion-request.ts'
import { modelNamed } from './protocol/model-named.ts'
import { errorBody, Refusal, refusalFor } from './protocol/refusal.ts'
import { FairQueue } from './queue/fair-queue.ts'
import { Guests } from './queue/guests.ts'
import type { ServedModel, ServedModels } from './served-model.ts'

export interface ModelServiceComponents {
  clock: Clock
  models: ServedModels
  random: Random
  files: PageFiles
  /** The meter that is told of generated tokens and sent bytes. @default no cost is reported */
  cost?: CostMeter | undefined
}

export interface ModelServiceInit {
  /** The number of requests that are answered at the same time. Must be an integer >= 1. @default 4 */
  places?: number
  /** The number of requests that may wait. Must be an integer >= 0. @default 64 */
  waiting?: number
  /** The most tokens of an answer. Must be an integer >= 1. @default what the model's context has room for */
  longest?: number
}

/** Milliseconds that answers may take to end when the service does. */
const STOP_MS = 5000

/** Milliseconds for saying that an answer was cut. */
const CUT_MS = 1000

const NO_RESPONSES =
  'The Responses API is not supported: use chat completions (POST /v1/chat/completions, client.chat.completions.create)'

/** The HTTP routes of a served model: OpenAI's API, health, metrics and the chat page. */
export class ModelService implements Probed {
  readonly routes: Routes = new Hono()
  /** The places in the queue that other peers' requests may take. */
  readonly guests: GuestPlaces
  readonly #components: ModelServiceComponents
  readonly #queue: FairQueue
  /** One promise for each open request, which resolves when its response is complete or its client has left. */
  readonly #open = new Set<Promise<void>>()
  readonly #cut = new AbortController()
  readonly #metrics: ServiceMetrics
  readonly #constrained: ConstrainedDecoding
  #isStopping = false

  constructor(components: ModelServiceComponents, { places = 4, waiting = 64, longest = Infinity }: ModelServiceInit) {
    const { clock, files } = components
    this.#components = components
    this.#queue = new FairQueue(clock, { places, waiting })
    this.guests = new Guests(this.#queue, places)
    const metrics = new ServiceMetrics(clock, this.#queue, components.cost)
    this.#metrics = metrics
    this.#constrained = new ConstrainedDecoding(clock)
    const all = { ...components, constrained: this.#constrained, queue: this.#queue, metrics }
    const chat = new AnswerRoute(all, { format: chatFormat, read: chatQuestion, longest })
    const completion = new AnswerRoute(all, { format: completionFormat, read: completionQuestion, longest })

    const { routes } = this
    routes.onError(failure)
    routes.notFound(c => c.json(errorBody('not_found', 'Nothing is served at this path'), 404))
    routes.post('/v1/chat/completions', c => this.#answer(c, chat))
    routes.post('/v1/completions', c => this.#answer(c, completion))
    routes.all('/v1/responses/*', c => c.json(errorBody('not_found', NO_RESPONSES), 404))
    this.#addModels()
    routes.get('/health', c => {
      const { status, ready } = this.health()
      return c.json({ status }, ready ? 200 : 503)
    })
    routes.get('/metrics', async c => c.body(await metrics.text(), 200, { 'content-type': metrics.contentType }))
    routes.all('/v1/*', c => c.notFound())
    addPage(routes, files, '/browser/chat/index.html')
  }

  /**
   * Returns the state for health probes. A full queue leaves the service ready: otherwise a peak would take all
   * replicas out of their load balancer.
   */
  health(): Health {
    if (this.#isStopping) return { status: 'stopping', live: true, ready: false }
    const models = [...this.#components.models.values()]
    if (!models.every(({ generator }) => generator.isOpen)) return { status: 'broken', live: false, ready: false }
    // A restart would not bring a lender back, so the service stays live.
    const ready = models.every(model => model.checkLenders?.() ?? true)
    return { status: ready ? 'ok' : 'waiting', live: true, ready }
  }

  metrics(): Promise<string> {
    return this.#metrics.text()
  }

  /** Refuses new requests, and ends the answers that take too long. Idempotent. */
  async stop(): Promise<void> {
    this.#isStopping = true
    const reason = new Refusal({ status: 503, code: 'stopping', message: 'The server is shutting down' })
    this.#queue.close(reason)
    await this.#complete(STOP_MS)
    this.#cut.abort(reason)
    await this.#complete(CUT_MS)
    await this.#constrained.close()
  }

  /** Resolves when no request is open, or when the time is over. */
  async #complete(ms: number): Promise<void> {
    const all = () => Promise.all(this.#open)
    // Only the deadline rejects, and stopping goes on after it.
    await withDeadline(this.#components.clock, ms, 'the last answers', undefined, all).catch(() => {})
  }

  #answer(c: Context<{ Bindings: HttpBindings }>, route: AnswerRoute): Promise<Response> {
    const closed = new Promise<void>(resolve => c.env.outgoing.once('close', resolve))
    this.#open.add(closed)
    this.#metrics.countBytes(c.env.outgoing)
    void closed.then(() => this.#open.delete(closed))
    return route.open(c, this.#cut.signal)
  }

  #addModels(): void {
    const { clock, models } = this.#components
    const created = Math.floor(clock.date() / 1000)
    const listed = (model: ServedModel) => ({ ...description(model), created })
    this.routes.get('/v1/models', c => c.json({ object: 'list', data: Array.from(models.values(), listed) }))
    this.routes.get('/v1/models/:id{.+}', c => c.json(listed(modelNamed(models, c.req.param('id')))))
  }
}

function description({ name, generator, parameters, chat, escalation, version }: ServedModel): object {
  return {
    id: name,
    object: 'model',
    owned_by: 'murmur',
    context_length: generator.context,
    parameters,
    chat_template: chat !== plainChat,
    escalate: escalation?.mode,
    round: version?.round,
    model_hash: version?.hash,
  }
}

function failure(error: Error, c: Context<{ Bindings: HttpBindings }>): Response {
  const { status, body, retryAfter } = refusalFor(error)
  return c.json(body, status, retryAfter === undefined ? {} : { 'retry-after': String(retryAfter) })
}
