import { type Scalar, type Tensor, tensor, tidy } from '@tensorflow/tfjs-core'
import { MurmurError } from '../../../core/errors.ts'
import { random, withMathRandom } from '../../../core/math/random.ts'
import type { ParameterLayout } from '../../../core/model/layout.ts'
import type { InputSpec, Model, NamedTensors } from '../../models/model.ts'
import type { ModelMemory } from '../../models/model-memory.ts'
import { onBackend } from '../active-backend.ts'
import { zeroBatch } from '../batches.ts'
import {
  type Batch,
  type EagerBackend,
  type Engine,
  gradientTensors,
  type InferenceGraph,
  type InferenceMemory,
  type Measurement,
  type TrainingGraph,
  type TrainingMemory,
} from '../engine.ts'
import { lossAndGradients } from '../gradients.ts'
import { sizeOf } from '../graph.ts'
import { missingKernel } from '../missing-kernel.ts'
import { Orthogonalizers } from '../orthogonalize.ts'
import { registerGradients } from '../tfjs-gradients.ts'
import { withoutDropout } from './dropout.ts'
import { type LoadedBackend, loadBackend } from './load-backend.ts'

/**
 * An engine that runs tfjs code operation by operation on one of tfjs's own backends. It is many times slower than a
 * traced graph, but supports everything that tfjs does, including control flow that depends on values. The JavaScript
 * backend is the reference for all others.
 * @throws MurmurError `BACKEND_UNAVAILABLE`
 */
export async function eagerEngine(backend: EagerBackend): Promise<Engine> {
  await registerGradients()
  return new EagerEngine(backend, await loadBackend(backend))
}

class EagerEngine implements Engine {
  readonly backend: EagerBackend
  readonly threads: number
  readonly precision = 'float32'
  readonly #registered: string

  constructor(backend: EagerBackend, { registered, threads }: LoadedBackend) {
    this.backend = backend
    this.threads = threads
    this.#registered = registered
  }

  async compileTraining(model: Model, batchSize: number, memory: TrainingMemory): Promise<TrainingGraph> {
    const { layout, gradients } = memory
    const inputs = model.inputs(batchSize)
    const trained = new Set(gradientTensors(memory))
    const lossOf =
      (batch: NamedTensors) =>
      (...values: Tensor[]): Scalar =>
        model.loss({ ...frozenTensors(model), ...named(layout, values) }, batch, memory.trains)
    const differentiate = (batch: Batch, seed: number, into: Float32Array): number =>
      this.#run(() =>
        withMathRandom(random(seed).fork('step'), () => {
          const found = lossAndGradients(lossOf(batchTensors(inputs, batch)), parameterTensors(memory), undefined)
          for (const [i, slot] of layout.tensors.entries()) {
            if (trained.has(slot)) into.set(found.gradients[i]!.dataSync(), slot.offset)
          }
          return found.loss.dataSync()[0]!
        }),
      )
    const measure = (batch: Batch): Measurement =>
      this.#run(() =>
        withoutDropout(this.#registered, () => {
          const parameters = { ...frozenTensors(model), ...named(layout, parameterTensors(memory)) }
          const measured = Object.entries(model.evaluate(parameters, batchTensors(inputs, batch)))
          const { loss, ...metrics } = Object.fromEntries(measured.map(([name, value]) => [name, value.dataSync()[0]!]))
          return { loss: loss!, metrics }
        }),
      )
    const orthogonalizers = new Orthogonalizers(this)
    // A step and an evaluation on zeros test whether the backend has all kernels.
    differentiate(zeroBatch(inputs), 0, new Float32Array(layout.length))
    measure(zeroBatch(inputs))
    return {
      backend: this.backend,
      threads: this.threads,
      activationBytes: undefined,
      lossAndGradients: async (batch, { seed = 0 } = {}) => differentiate(batch, seed, gradients),
      evaluate: async batch => measure(batch),
      orthogonalize: (vector, of = layout) => orthogonalizers.run(vector, of),
      release: async () => {}, // steps leave no resources behind
    }
  }

  async compileInference(
    forward: (parameters: NamedTensors, batch: NamedTensors) => Tensor,
    inputs: readonly InputSpec[],
    memory: InferenceMemory,
  ): Promise<InferenceGraph> {
    const run = (batch: Batch): Float32Array =>
      this.#run(() => {
        const parameters = { ...frozenTensors(memory), ...named(memory.layout, parameterTensors(memory)) }
        const output = withoutDropout(this.#registered, () => forward(parameters, batchTensors(inputs, batch)))
        const values = memory.output ?? new Float32Array(output.size)
        values.set(output.dataSync())
        return values
      })
    run(zeroBatch(inputs))
    return { run: async batch => [run(batch)], release: async () => {} }
  }

  /** Runs `task` on the backend and disposes all its tensors, so that memory does not grow from step to step. */
  #run<T extends number | Float32Array | Measurement>(task: () => T): T {
    let result: T | undefined
    try {
      onBackend(this.#registered, () =>
        tidy(() => {
          result = task()
        }),
      )
    } catch (error) {
      throw asUnsupported(error, this.backend)
    }
    return result!
  }
}

const named = ({ tensors }: ParameterLayout, values: readonly Tensor[]): NamedTensors =>
  Object.fromEntries(tensors.map(({ name }, i) => [name, values[i]!]))

const frozenTensors = ({ frozen }: Pick<Model, 'frozen'>): NamedTensors =>
  frozen ? named(frozen.layout, parameterTensors(frozen)) : {}

/** Copies the parameters, because the vector changes in place and a backend may keep a reference to the array. */
const parameterTensors = ({ layout, parameters }: ModelMemory): Tensor[] =>
  layout.tensors.map(({ offset, length, shape }) =>
    tensor(parameters.slice(offset, offset + length), [...shape], 'float32'),
  )

function batchTensors(inputs: readonly InputSpec[], batch: Batch): NamedTensors {
  return Object.fromEntries(
    inputs.map(({ name, shape, dtype }) => {
      const values = batch[name]
      if (!values) throw new TypeError(`Expected \`${name}\` among the inputs, got ${Object.keys(batch).join(', ')}`)
      if (values.length !== sizeOf(shape)) {
        throw new TypeError(
          `Expected \`${name}\` to have ${sizeOf(shape)} elements for [${shape}], got ${values.length}`,
        )
      }
      return [name, tensor(values.slice(), [...shape], dtype)]
    }),
  )
}

/** Converts tfjs's error for a missing kernel or gradient to `KERNEL_UNSUPPORTED`; returns other errors unchanged. */
function asUnsupported(error: unknown, backend: EagerBackend): unknown {
  const missing = missingKernel(error)
  if (!missing) return error
  const { kernel, of } = missing
  const message =
    of === 'kernel' ? `tfjs has no kernel ${kernel} on ${backend}` : `tfjs has no gradient for the kernel ${kernel}`
  return new MurmurError({
    code: 'KERNEL_UNSUPPORTED',
    message,
    details: { kernels: [kernel], backend },
    cause: error,
  })
}
