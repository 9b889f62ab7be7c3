export interface Producer<T> {
  /** Begins to push items. */
  start(output: ReadableStreamDefaultController<T>): void
  /** Called when the reader has left before the end, or the signal has fired. Nothing may be pushed afterwards. */
  leave(): void
}

/** Yields what a producer pushes, until it closes its output. @throws the signal's reason */
export async function* pushed<T>({ start, leave }: Producer<T>, signal: AbortSignal): AsyncGenerator<T> {
  signal.throwIfAborted()
  let output!: ReadableStreamDefaultController<T>
  const open = (controller: typeof output) => {
    output = controller
  }
  const items = new ReadableStream<T>({ start: open, cancel: leave })
  const onAbort = () => {
    leave()
    output.error(signal.reason)
  }
  signal.addEventListener('abort', onAbort)
  try {
    start(output)
    yield* items
  } finally {
    signal.removeEventListener('abort', onAbort)
  }
}
