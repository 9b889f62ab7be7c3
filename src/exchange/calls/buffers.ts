import type { ParameterHost } from '../../core/parameters.ts'

export interface CallBuffers {
  activations: Float32Array<SharedArrayBuffer>
  gradient: Float32Array<SharedArrayBuffer>
}

/** Lends buffers to the calls between stages or slices. They are reused, because their memory cannot be freed. */
export class BufferPool {
  readonly #host: Pick<ParameterHost, 'allocate'>
  readonly #length: number
  readonly #free: CallBuffers[] = []

  constructor(host: Pick<ParameterHost, 'allocate'>, length: number) {
    this.#host = host
    this.#length = length
  }

  async use<T>(task: (buffers: CallBuffers) => Promise<T>): Promise<T> {
    const buffers = this.#free.pop() ?? {
      activations: this.#host.allocate(this.#length),
      gradient: this.#host.allocate(this.#length),
    }
    try {
      return await task(buffers)
    } finally {
      this.#free.push(buffers)
    }
  }
}
