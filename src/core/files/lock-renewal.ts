import { resolve } from 'node:path'
import { Worker } from 'node:worker_threads'

/** Milliseconds between two renewals of a lock's modification time. */
export const RENEWAL_MS = 1000

/**
 * A failure to renew is reported once it has happened this often in a row. A single one may be a virus scanner's doing.
 */
const FAILURES = 3

/**
 * The program of the renewing thread. It is text, so that the thread loads no module and no bundle needs an entry for
 * it. It writes the same content again, because only a file's owner may set its times, and an SMB mount gives all files
 * one fixed owner.
 */
const PROGRAM = `
const fs = require('node:fs')
const { parentPort } = require('node:worker_threads')
let locks = []
parentPort.on('message', held => (locks = held))
function renew({ path, text }) {
  const file = fs.openSync(path, 'r+')
  try {
    if (fs.readFileSync(file, 'utf8') === text) fs.writeSync(file, text, 0)
  } finally {
    fs.closeSync(file) // which sends the write to a file server
  }
}
setInterval(() => {
  for (const lock of locks) {
    try {
      renew(lock)
      lock.failures = 0
    } catch ({ code }) {
      lock.failures = (lock.failures ?? 0) + 1
      if (lock.failures === ${FAILURES}) parentPort.postMessage({ path: lock.path, code })
    }
  }
}, ${RENEWAL_MS})`

const listeners = new Map<string, (code: string) => void>()
const held = new Set<{ path: string; text: string }>()
/** It stays for the next lock, because most are held for less time than a thread takes to start. */
let thread: Worker | undefined

/**
 * Renews a lock while it has this content. A thread does so, because the holder may compute for minutes without yielding.
 * @returns a function that stops the renewals
 */
export function renewRegularly(path: string, text: string): () => void {
  const lock = { path, text }
  held.add(lock)
  thread ??= new Worker(PROGRAM, { eval: true, execArgv: [], env: {}, resourceLimits: { codeRangeSizeMb: 8 } }).on(
    'message',
    ({ path, code }) => listeners.get(path)?.(code),
  )
  thread.unref()
  thread.postMessage(held)
  return () => {
    held.delete(lock)
    thread?.postMessage(held)
  }
}

/**
 * Registers a listener for the case that a lock cannot be renewed.
 * @param listener receives the system's error code
 * @returns a function that removes the listener
 */
export function onRenewalFailure(file: string, listener: (code: string) => void): () => void {
  const path = resolve(file)
  listeners.set(path, listener)
  return () => void listeners.delete(path)
}
