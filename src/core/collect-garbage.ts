import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

/**
 * Frees what nothing refers to any more, such as the weights of a model after their conversion. By itself, a process that allocates little
 * may keep them for hours.
 */
export function collectGarbage(): void {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc')
  collect()
  collect({ type: 'minor' }) // buffers are freed in the background, and the next collection waits for that
}
