import {
  type AnsweringModel,
  type ApiPath,
  type Piece,
  Refused,
  type ServedModel,
} from '../../browser/chat/answering-model.ts'
import type { AnswerChunk, AskModel, OpeningModel, OpenModel } from '../api/answer-protocol.ts'
import { fetchInvitation } from './invitation.ts'

interface ModelEvents {
  /** Is called with the bytes that have arrived, and their total. */
  loading(received: number, bytes: number): void
  /**
   * Is called once the model answers. @param isOffline whether it came from the cache, as the server does not answer
   */
  opened(isOffline: boolean): void
}

/** A model that computes on this device, in a worker of the page. It is opened when it is first needed. */
export function deviceModel(events: ModelEvents): AnsweringModel {
  let opening: Promise<OpenedModel> | undefined

  async function opened(): Promise<OpenedModel> {
    opening ??= openModel(events)
    return await opening.catch(async error => {
      opening = undefined
      await requireAdmission()
      throw error
    })
  }

  return {
    describe: async () => [(await opened()).model],
    async *ask(path, question, signal) {
      const { worker } = await opened()
      yield* answer(worker, path, question, signal)
    },
  }
}

/** A worker cannot say why its files did not load, so this asks the server. @throws Refused if it refuses this browser */
async function requireAdmission(): Promise<void> {
  await fetchInvitation().catch((error: unknown) => {
    if (error instanceof Refused) throw error
  })
}

interface OpenedModel {
  model: ServedModel
  worker: Worker
}

function openModel(events: ModelEvents): Promise<OpenedModel> {
  const worker = new Worker('/chat-answer.js', { type: 'module', name: 'answer' })
  worker.postMessage({} satisfies OpenModel)
  return new Promise((resolve, reject) => {
    const fail = (code: string, message: string) => {
      worker.terminate()
      reject(new Refused(503, { code, message }))
    }
    worker.addEventListener('error', ({ message }) =>
      fail('BROKEN', message || 'The inference worker failed to load: reload the page'),
    )
    worker.addEventListener('message', ({ data }: MessageEvent<OpeningModel>) => {
      if (data.type === 'loading') events.loading(data.received, data.bytes)
      else if (data.type === 'failed') fail(data.error.code, data.error.message)
      else {
        events.opened(data.isOffline)
        resolve({ model: data.model, worker })
      }
    })
  })
}

async function* answer(worker: Worker, path: ApiPath, question: object, signal: AbortSignal): AsyncGenerator<Piece> {
  const { port1: own, port2: port } = new MessageChannel()
  const parts: AnswerChunk[] = []
  let wake = () => {}
  own.onmessage = ({ data }: MessageEvent<AnswerChunk>) => {
    parts.push(data)
    wake()
  }
  const stop = () => {
    own.postMessage('stop')
    wake()
  }
  signal.addEventListener('abort', stop)
  worker.postMessage({ path, question, port } satisfies AskModel, [port])
  try {
    for (;;) {
      signal.throwIfAborted()
      const part = parts.shift()
      if (part === null) return
      if (part === undefined) {
        await new Promise<void>(resolve => {
          wake = resolve
        })
      } else if ('refusal' in part) throw new Refused(part.refusal.status, part.refusal)
      else yield part.piece
    }
  } finally {
    signal.removeEventListener('abort', stop)
    own.postMessage('stop') // changes nothing after the end
  }
}
