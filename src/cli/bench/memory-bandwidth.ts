import { once } from 'node:events'
import { Worker } from 'node:worker_threads'

/** The bytes that each thread reads, which is more than the processor's caches hold. */
const BYTES = 256 * 2 ** 20

/** Measures how many bytes a second some threads can read from memory together. */
export class MemoryBandwidth {
  readonly #readers: readonly Worker[]

  constructor(threads: number) {
    const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js'
    const reader = new URL(`./memory-reader.${extension}`, import.meta.url)
    this.#readers = Array.from({ length: threads }, () => new Worker(reader, { workerData: BYTES }))
  }

  /**
   * Has every thread read its memory once, and returns the bytes per second. The first call includes the threads'
   * start.
   */
  async measure(): Promise<number> {
    const start = performance.now()
    await Promise.all(
      this.#readers.map(async reader => {
        reader.postMessage(null)
        await once(reader, 'message')
      }),
    )
    return (this.#readers.length * BYTES) / ((performance.now() - start) / 1000)
  }

  async close(): Promise<void> {
    await Promise.all(this.#readers.map(reader => reader.terminate()))
  }
}
