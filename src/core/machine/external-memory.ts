import { setFlagsFromString } from 'node:v8'

/**
 * Makes V8 count the memory of buffers, such as received chunks, towards one limit with its own. By default it examines all objects after
 * every 64 MB of new buffers: twice in an exchange of ten million parameters, which took a quarter longer.
 */
export function countBuffersAsMemory(): void {
  // Other versions may lack the flag, and would print an error.
  if (process.versions.node.startsWith('24.')) setFlagsFromString('--external-memory-accounted-in-global-limit')
}
