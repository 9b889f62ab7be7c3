import type { MessagePort } from 'node:worker_threads'
import type { TrainerConfig } from '../../../src/compute/trainer/trainer-config.ts'
import type { CallMessage } from '../../../src/core/threads/thread-calls.ts'

/** Tests ask for at least this many steps when a run is to last until they end it. */
const ENDLESS_STEPS = 100_000
const LEAST_STEP_MS = 20

const never = new Int32Array(new SharedArrayBuffer(4))

/**
 * Makes the steps of an endless run take as long as on a small GPU. A tiny model would otherwise keep a core busy for as long as its
 * test waits for something else.
 * @param port that of a trainer's thread, before the thread listens to it
 */
export function paceEndlessRun(port: MessagePort): void {
  const [on, postMessage] = [port.on.bind(port), port.postMessage.bind(port)]
  let isEndless = false
  let run: number | undefined
  let lastStep = 0
  const watch = (message: CallMessage): void => {
    if (message.type !== 'call') return
    if (message.method === 'open') isEndless = ((message.args[0][0] as TrainerConfig).steps ?? 0) >= ENDLESS_STEPS
    if (message.method === 'run' && isEndless) run = message.id
  }
  Object.assign(port, {
    // A listener of our own would take the first messages away from the thread's.
    on(event: 'message', listener: (message: CallMessage) => void) {
      Reflect.deleteProperty(port, 'on')
      return on(event, watch).on(event, listener)
    },
    postMessage(message: CallMessage, moved?: ArrayBuffer[]) {
      postMessage(message, moved)
      if (message.type !== 'event' || message.id !== run) return
      Atomics.wait(never, 0, 0, lastStep + LEAST_STEP_MS - performance.now())
      lastStep = performance.now()
    },
  })
}
