// The program of a warm thread. For each job it evaluates the thread's entry again, while all that the entry imports stays loaded.
import { syncBuiltinESMExports } from 'node:module'
import threads from 'node:worker_threads'
import { paceEndlessRun } from './pace-endless-run.ts'
import { replaceEnvironment } from './replace-environment.ts'
import type { Job } from './warm-threads.ts'

const entry = import.meta.resolve(threads.workerData)
let jobs = 0

threads.parentPort!.on('message', async ({ port, data, env }: Job) => {
  replaceEnvironment(env)
  paceEndlessRun(port)
  Object.assign(threads, { parentPort: port, workerData: data })
  syncBuiltinESMExports()
  await import(`${entry}?${jobs++}`)
})
