import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

/**
 * Frees what nothing refers to any more, such as the weights of a model after their conversion. By itself, a process
 * that allocates little may hold them for hours.
 */
export function collectGarbage(): void {
  let collect: NodeJS.GCFunction | undefined
  // The flag belongs to the process, so another thread may clear it in between.
  while (!collect) {
    setFlagsFromString('--expose-gc')
    collect = runInNewContext('globalThis.gc')
  }
  setFlagsFromString('--no-expose-gc') // while it is set, V8 rejects all cached code
  collect()
  collect({ type: 'minor' }) // buffers are freed in the background, and the next collection waits for that
}
