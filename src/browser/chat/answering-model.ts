import type { Origin } from './origin.ts'

/** The model of a chat page, wherever it computes. It takes the requests of OpenAI's API. */
export interface AnsweringModel {
  /**
   * Asks which models answer. There is at least one, and the first is the default.
   * @throws Refused if the request is refused; `TypeError` if the model cannot be reached
   */
  describe(): Promise<readonly ServedModel[]>
  /**
   * Yields an answer as it is written.
   * @param path the API's route, such as `/v1/completions`
   * @param question the fields of the request's body
   * @throws Refused; the signal's reason; `TypeError` if the model cannot be reached
   */
  ask(path: ApiPath, question: object, signal: AbortSignal): AsyncGenerator<Piece>
}

export type ApiPath = '/v1/chat/completions' | '/v1/completions'

/** A model in the list that the server gives. */
export interface ServedModel {
  readonly id: string
  /** The most tokens that a prompt and its answer may have together. */
  readonly context_length?: number
  readonly parameters?: number
  /** Whether the model has a chat template, and so was trained to answer questions. */
  readonly chat_template?: boolean
  /**
   * The default policy for escalating to a larger model, which a request may override. Undefined without such a model.
   */
  readonly escalate?: string
}

/** A piece of an answer. The last ones say how it ended, and how many tokens it has. */
export interface Piece {
  readonly text: string
  readonly ending?: 'stop' | 'length' | undefined
  readonly tokens?: number | undefined
  readonly origin?: Origin | undefined
  /** The larger model's version of the whole answer, if that model disagrees. */
  readonly correction?: string | undefined
}

/** A request was refused, with the reason. */
export class Refused extends Error {
  readonly status: number
  readonly code: string
  /** Seconds until the same request may succeed. */
  readonly retryAfter: number | undefined

  constructor(status: number, { code, message }: ErrorBody['error'], retryAfter?: number) {
    super(message)
    this.name = 'Refused'
    this.status = status
    this.code = code ?? 'unknown'
    this.retryAfter = retryAfter
  }
}

export interface ErrorBody {
  error: { message: string; code?: string | null }
}
