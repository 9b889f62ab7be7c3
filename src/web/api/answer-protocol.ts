import type { ErrorData } from '../../core/errors.ts'

/** What a page tells the worker that writes with a model on this device. The first message is `OpenModel`. */
export interface AskModel {
  path: '/v1/chat/completions' | '/v1/completions'
  /** The request's fields, as in OpenAI's API. */
  question: object
  port: AnswerPort
}

/** A `MessagePort`. Any message that comes through it stops the answer. */
export interface AnswerPort {
  postMessage(part: AnswerChunk): void
  onmessage: ((event: never) => void) | null
  close(): void
}

export interface OpenModel {
  /** A GGUF file. @default the one that the page's server offers, or the browser has kept of it */
  file?: File
}

/** What the worker tells its page until the model answers. */
export type OpeningModel =
  /** The download's progress, which is sent at most ten times a second. */
  | { type: 'loading'; received: number; bytes: number }
  /** `isOffline`: the page's server does not answer, and the browser had kept the model. */
  | { type: 'opened'; model: ModelOnDevice; isOffline: boolean }
  | { type: 'failed'; error: ErrorData }

/** A model as the API's list of models describes it. */
export interface ModelOnDevice {
  id: string
  context_length: number
  parameters: number
  chat_template: boolean
}

/** What comes through the port of a question. Null is the end. */
export type AnswerChunk =
  | { piece: { text: string; ending?: 'stop' | 'length'; tokens?: number } }
  | { refusal: { status: number; code: string; message: string } }
  | null
