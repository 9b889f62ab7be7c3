import type { Tensor } from 'onnxruntime-node'
import { hostTensor } from './host-tensor.ts'
import { runInPlace } from './run-in-place.ts'
import { loadRuntime, type NativeSession, openNativeSession, type Runtime } from './runtime.ts'

/** Memory of an input or output, and its shape in one run. */
export interface PlacedTensor {
  values: Float32Array | Int32Array
  shape: readonly number[]
}

/** Tensors over given memory by name, for any number of runs. */
export type Placed = Readonly<Record<string, Tensor>>

/** A model of `ModelWriter` in ONNX Runtime on the CPU. It reads and writes the given memory in place. */
export class ModelSession {
  readonly #runtime: Runtime
  readonly #native: NativeSession

  private constructor(runtime: Runtime, native: NativeSession) {
    this.#runtime = runtime
    this.#native = native
  }

  /**
   * Compiles a model.
   * @throws MurmurError `BACKEND_UNAVAILABLE` if onnxruntime's native library does not load
   */
  static async open(model: Uint8Array, threads: number, weightsFolder?: string): Promise<ModelSession> {
    const runtime = await loadRuntime()
    return new ModelSession(
      runtime,
      await openNativeSession(runtime, model, { provider: 'cpu', threads, weightsFolder }),
    )
  }

  place(tensors: Iterable<readonly [name: string, tensor: PlacedTensor]>): Placed {
    return Object.fromEntries(
      Array.from(tensors, ([name, { values, shape }]) => [name, hostTensor(this.#runtime, name, values, shape)]),
    )
  }

  async run(inputs: Placed, outputs: Placed): Promise<void> {
    await runInPlace(this.#native, inputs, outputs)
  }

  async release(): Promise<void> {
    await this.#native.release()
  }
}
