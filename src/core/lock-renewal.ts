import { Worker } from 'node:worker_threads'

/** Milliseconds between two renewals of a lock's modification time. */
export const RENEWAL_MS = 1000

/** As text, so that the thread loads no module and no bundle needs an entry for it. */
const PROGRAM = `
const fs = require('node:fs')
let locks = []
require('node:worker_threads').parentPort.on('message', held => (locks = held))
setInterval(() => {
  for (const { path, text } of locks) {
    try {
      if (fs.readFileSync(path, 'utf8') === text) fs.utimesSync(path, new Date(), new Date())
    } catch {} // the next attempt may succeed
  }
}, ${RENEWAL_MS})`

const held = new Set<{ path: string; text: string }>()
let thread: Worker | undefined

/**
 * Renews a lock while it has this content. A thread does so, because the holder may compute for minutes without yielding.
 * @returns a function that stops it
 */
export function keepRenewed(path: string, text: string): () => void {
  const lock = { path, text }
  held.add(lock)
  thread ??= new Worker(PROGRAM, { eval: true, execArgv: [], env: {}, resourceLimits: { codeRangeSizeMb: 8 } })
  thread.unref()
  thread.postMessage(held)
  return () => {
    held.delete(lock)
    thread?.postMessage(held)
    if (held.size > 0) return
    void thread?.terminate()
    thread = undefined
  }
}
