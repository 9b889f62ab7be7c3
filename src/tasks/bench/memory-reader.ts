import { parentPort, workerData } from 'node:worker_threads'

/** Entry point of a thread that reads its memory as fast as it can, once for each message. */
const memory = Buffer.alloc(workerData as number)
memory.fill(0) // else the system has given it no pages of its own
parentPort?.on('message', () => {
  memory.indexOf(1) // searched by the C library with the widest instructions there are
  parentPort?.postMessage(null)
})
