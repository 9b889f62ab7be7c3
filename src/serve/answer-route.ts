import type { ServerResponse } from 'node:http'
import type { HttpBindings } from '@hono/node-server'
import { RESPONSE_ALREADY_SENT } from '@hono/node-server/utils/response'
import type { Context } from 'hono'
import type { ConstrainedDecoding } from '../compute/grammar/constrained-decoding.ts'
import { type Random, uuid } from '../core/math/random.ts'
import type { Clock } from '../core/time/clock.ts'
import { withDeadline } from '../core/time/deadline.ts'
import { EventStream } from '../http/event-stream.ts'
import { answers } from './answer/answers.ts'
import type { ServiceMetrics } from './metrics/service-metrics.ts'
import type { AnswerFormat } from './protocol/answer-format.ts'
import { AnswerWriter } from './protocol/answer-writer.ts'
import { jsonBody } from './protocol/json-body.ts'
import { promptTokens, type Question } from './protocol/question.ts'
import { refusalFor } from './protocol/refusal.ts'
import type { FairQueue } from './queue/fair-queue.ts'
import type { ServedModels } from './served-model.ts'

export interface AnswerRouteComponents {
  clock: Clock
  models: ServedModels
  queue: FairQueue
  constrained: ConstrainedDecoding
  metrics: ServiceMetrics
  /** The source of the responses' ids, and of seeds for requests that have none. */
  random: Random
}

export interface AnswerRouteInit {
  format: AnswerFormat
  /** Parses a request's body. @throws Refusal */
  read(body: unknown, models: ServedModels, json: string): Question
  /** The most tokens of an answer. */
  longest: number
}

/** The longest time that a request waits for a place. */
const QUEUE_MS = 300_000

/** The status that proxies log for a client that left. */
const CLIENT_LEFT = 499

/**
 * Handles the requests of one route of the OpenAI API: waits for a place in the queue, generates, and writes the
 * response.
 */
export class AnswerRoute {
  readonly #components: AnswerRouteComponents
  readonly #init: AnswerRouteInit

  constructor(components: AnswerRouteComponents, init: AnswerRouteInit) {
    this.#components = components
    this.#init = init
  }

  /**
   * Handles one request.
   * @param signal cuts the answer off where it is
   * @throws Refusal
   */
  async open(c: Context<{ Bindings: HttpBindings }>, signal: AbortSignal): Promise<Response> {
    const { metrics, models } = this.#components
    const { outgoing } = c.env
    const stop = stopWith(outgoing, signal)
    const count = (status: number) => metrics.answered(outgoing.closed ? CLIENT_LEFT : status)
    try {
      const { body, json } = await jsonBody(c.env.incoming)
      const question = this.#init.read(body, models, json)
      using _held = question.model.hold?.()
      const response = await this.#answer(c, question, stop)
      count(200)
      return response
    } catch (error) {
      const refusal = refusalFor(error)
      count(refusal.status)
      throw refusal
    }
  }

  async #answer(c: Context<{ Bindings: HttpBindings }>, question: Question, stop: AbortSignal): Promise<Response> {
    const { clock, queue } = this.#components
    const since = clock.now()
    const client = [c.env.incoming.socket.remoteAddress ?? '', question.user] as const
    const leave = await withDeadline(clock, QUEUE_MS, 'a place in the queue', stop, signal =>
      queue.enter(client, signal),
    )
    try {
      const events = this.#events(question, since, stop)
      const writer = this.#writer(question)
      if (!question.stream) return c.json(await writer.whole(events))
      await sendChunks(c.env.outgoing, writer.parts(events))
      return RESPONSE_ALREADY_SENT
    } finally {
      leave()
    }
  }

  #events(question: Question, since: number, stop: AbortSignal) {
    const { clock, constrained, metrics, random } = this.#components
    const meter = metrics.follow(since, promptTokens(question))
    const init = { question, seed: random.integer(2 ** 32), longest: this.#init.longest }
    return answers({ clock, constrained, meter }, init, stop)
  }

  #writer(question: Question): AnswerWriter {
    const { clock, random } = this.#components
    const { format } = this.#init
    const { model } = question
    const head = { id: format.prefix + uuid(random), created: Math.floor(clock.date() / 1000), model: model.name }
    const version = model.version && {
      system_fingerprint: `round-${model.version.round}-${model.version.hash.slice(0, 12)}`,
    }
    return new AnswerWriter({ format, question, tokenizer: model.tokenizer, head: { ...head, ...version } })
  }
}

/** Returns a signal that fires when the client has left, or with the given signal. */
function stopWith(response: ServerResponse, signal: AbortSignal): AbortSignal {
  const stop = new AbortController()
  response.once('close', () => stop.abort())
  signal.addEventListener('abort', () => stop.abort(signal.reason), { once: true, signal: stop.signal })
  return stop.signal
}

/** Sends the chunks of an answer as server-sent events. */
async function sendChunks(response: ServerResponse, parts: AsyncGenerator<object>): Promise<void> {
  let part = await parts.next() // a failure before the first chunk can still set the HTTP status
  const stream = new EventStream(response)
  const send = (data: object | string) =>
    stream.sendText(`data: ${typeof data === 'string' ? data : JSON.stringify(data)}\n\n`)
  try {
    for (; !part.done; part = await parts.next()) send(part.value)
    send('[DONE]')
  } catch (error) {
    send(refusalFor(error).body)
  }
  stream.end()
}
