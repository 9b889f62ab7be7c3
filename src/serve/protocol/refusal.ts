import { isErrorCode, messageOf } from '../../core/errors.ts'
import { QueueFull } from '../queue/fair-queue.ts'

type Status = 400 | 404 | 413 | 429 | 500 | 503

export interface RefusalInit {
  status: Status
  code: string
  message: string
  /** The field of the request that is wrong. */
  param?: string
  /** Seconds after which the same request may succeed. */
  retryAfter?: number
}

const TYPES: Partial<Record<Status, string>> = { 429: 'requests', 500: 'server_error', 503: 'server_error' }

/** An error that says why a request is not answered, with the HTTP status and body to send. */
export class Refusal extends Error {
  readonly status: Status
  readonly code: string
  readonly param: string | undefined
  readonly retryAfter: number | undefined

  constructor({ status, code, message, param, retryAfter }: RefusalInit) {
    super(message)
    this.status = status
    this.code = code
    this.param = param
    this.retryAfter = retryAfter
  }

  get body(): object {
    return errorBody(this.code, this.message, this.param, TYPES[this.status])
  }
}

/** Converts any failure to the refusal that the client gets. */
export function refusalFor(error: unknown): Refusal {
  if (error instanceof Refusal) return error
  const message = messageOf(error)
  if (error instanceof QueueFull) {
    return new Refusal({ status: 429, code: 'rate_limit_exceeded', message, retryAfter: error.retryAfter })
  }
  if (isErrorCode(error, 'BUSY')) {
    return new Refusal({
      status: 429,
      code: 'larger_models_busy',
      message,
      retryAfter: Number(error.details.retryAfter ?? 1),
    })
  }
  if (isErrorCode(error, 'USAGE'))
    return new Refusal({ status: 400, code: 'invalid_value', message, param: error.details.field?.toString() })
  if (isErrorCode(error, 'TIMED_OUT')) return new Refusal({ status: 503, code: 'timed_out', message })
  if (isErrorCode(error, 'PEER_UNREACHABLE')) return new Refusal({ status: 503, code: 'no_larger_model', message })
  return new Refusal({ status: 500, code: 'failed', message })
}

/** Returns an error's body as OpenAI's clients read it. */
export function errorBody(
  code: string,
  message: string,
  param: string | null = null,
  type = 'invalid_request_error',
): object {
  return { error: { message, type, param, code } }
}

export function invalidField(param: string, expected: string): Refusal {
  return new Refusal({ status: 400, code: 'invalid_value', message: `Expected \`${param}\` to be ${expected}`, param })
}

export function notJson(): Refusal {
  return new Refusal({ status: 400, code: 'invalid_json', message: 'Expected a JSON object as the body' })
}
