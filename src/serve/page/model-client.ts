import {
  type AnsweringModel,
  type ErrorBody,
  type Piece,
  Refused,
  type ServedModel,
} from '../../browser/chat/answering-model.ts'
import type { Origin } from '../../browser/chat/origin.ts'
import { eventData } from './event-data.ts'

/** One event of the stream: a chunk of an answer, or why there is no more. */
interface Chunk {
  choices?: {
    delta?: { content?: string }
    text?: string
    finish_reason?: 'stop' | 'length' | null
    murmur?: Origin & { correction?: string }
  }[]
  usage?: { completion_tokens: number } | null
  error?: ErrorBody['error']
}

const LIST_MS = 15_000
/** The silence after which the page gives up. A request may wait in the server's queue for five minutes. */
const SILENCE_MS = 330_000

/** The chat page's client for the model of the server that the page came from. */
export const modelClient: AnsweringModel = { describe, ask }

async function describe(): Promise<ServedModel[]> {
  const response = await fetch('/v1/models', { signal: AbortSignal.timeout(LIST_MS) })
  if (!response.ok) throw await refusal(response)
  const { data } = (await response.json()) as { data: ServedModel[] }
  return data
}

async function* ask(path: string, question: object, signal: AbortSignal): AsyncGenerator<Piece> {
  const silence = new AbortController()
  let timer: ReturnType<typeof setTimeout> | undefined
  const listen = () => {
    clearTimeout(timer)
    timer = setTimeout(() => silence.abort(new TypeError('The server stopped responding')), SILENCE_MS)
  }
  listen()
  try {
    const response = await fetch(path, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ ...question, stream: true, stream_options: { include_usage: true } }),
      signal: AbortSignal.any([signal, silence.signal]),
    })
    if (!response.ok) throw await refusal(response)
    for await (const data of eventData(response.body!)) {
      if (data === '[DONE]') return
      listen()
      yield pieceOf(JSON.parse(data))
    }
    throw new TypeError('The server closed the connection before the response was complete')
  } finally {
    clearTimeout(timer)
  }
}

function pieceOf({ choices = [], usage, error }: Chunk): Piece {
  if (error) throw new Refused(500, error)
  const [choice] = choices
  return {
    text: choice?.delta?.content ?? choice?.text ?? '',
    ending: choice?.finish_reason ?? undefined,
    tokens: usage?.completion_tokens,
    origin: choice?.murmur,
    correction: choice?.murmur?.correction,
  }
}

async function refusal(response: Response): Promise<Refused> {
  // A body that is no JSON, such as a proxy's error page, leaves the status as the message.
  const body = (await response.json().catch(() => undefined)) as Partial<ErrorBody> | undefined
  const error = body?.error ?? { message: `The server answered ${response.status}` }
  const seconds = Number(response.headers.get('retry-after') ?? Number.NaN)
  return new Refused(response.status, error, Number.isFinite(seconds) ? seconds : undefined)
}
