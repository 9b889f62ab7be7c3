const known = { countsBuffers: false, holdsLittle: false }

/**
 * Makes V8 count the memory of buffers, such as received chunks, towards one limit with its own. By default it examines all objects after
 * every 64 MB of new buffers: twice in an exchange of ten million parameters, which took a quarter longer.
 */
export function countBuffersAsMemory(): void {
  // Other versions may lack the flag, and would print an error.
  if (!process.versions.node.startsWith('24.')) return
  setFlag('--external-memory-accounted-in-global-limit')
  known.countsBuffers = true
  if (known.holdsLittle) collectSeldom()
}

/**
 * Lets the memory that V8 counts double between two full collections. A process that mostly waits gets only a tenth,
 * which sparse updates fill in a few steps. Call it only if no thread holds a model in buffers of its own. It takes
 * effect with `countBuffersAsMemory`, so a program that uses murmur as a library keeps its flags.
 */
export function collectSeldom(): void {
  known.holdsLittle = true
  if (known.countsBuffers) setFlag('--heap-growing-percent=100')
}

// The module is not imported, because browser peers bundle `sparse` too.
const setFlag = (flag: string): void => process.getBuiltinModule('node:v8').setFlagsFromString(flag)
