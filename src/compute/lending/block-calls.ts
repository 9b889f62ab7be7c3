import { MessageChannel, type MessagePort } from 'node:worker_threads'
import { type ErrorData, errorFromData, errorToData } from '../../core/errors.ts'
import type { BlockStep, LentBlocks } from '../../core/lent-blocks.ts'
import { threadEnded } from '../decoder/thread.ts'

/** A request to the thread that computes some of a model's blocks. The answer goes to the port. */
export interface BlockCall {
  step: BlockStep
  port: MessagePort
}

type BlockReply = { states: Float32Array } | { error: ErrorData }

/** Calls a model's blocks in another thread, which answers with `answerCall`. */
export class RemoteBlocks implements LentBlocks {
  readonly #thread: Pick<MessagePort, 'postMessage'>

  constructor(thread: Pick<MessagePort, 'postMessage'>) {
    this.#thread = thread
  }

  /** @throws MurmurError `BACKEND_UNAVAILABLE` if the thread has ended; what the blocks throw */
  run(step: BlockStep): Promise<Float32Array> {
    const { port1: own, port2: port } = new MessageChannel()
    return new Promise((resolve, reject) => {
      own.once('message', (reply: BlockReply) => {
        if ('error' in reply) reject(errorFromData(reply.error))
        else resolve(reply.states)
        own.close()
      })
      own.once('close', () => reject(threadEnded())) // changes nothing after an answer
      this.#thread.postMessage({ step, port } satisfies BlockCall, [port])
    })
  }
}

export async function answerCall(blocks: LentBlocks, { step, port }: BlockCall): Promise<void> {
  const reply = (message: BlockReply) => port.postMessage(message)
  try {
    reply({ states: await blocks.run(step) })
  } catch (error) {
    reply({ error: errorToData(error, 'BACKEND_UNAVAILABLE') })
  }
}

/** Lets another thread use blocks that this one reaches, with `RemoteBlocks`. */
export function portTo(blocks: LentBlocks): MessagePort {
  const { port1: own, port2: port } = new MessageChannel()
  own.on('message', (call: BlockCall) => void answerCall(blocks, call))
  return port
}
