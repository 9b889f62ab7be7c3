import type { ParameterLayout } from '../../core/model/layout.ts'
import type { Batch, TrainingMemory } from '../engine/engine.ts'
import type { Bindings } from '../engine/session.ts'
import { feedsOf, parameterName, views } from '../engine/signature.ts'
import { sumsIn } from '../engine/stage/accumulate.ts'
import { INPUT_GRADIENT, OUTPUT, OUTPUT_GRADIENT } from '../engine/stage/joint-graph.ts'
import type { TracedEngine } from '../engine/training-graph.ts'
import type { AdaptedPart } from '../models/adapter.ts'
import { slotOf } from '../models/model-memory.ts'
import type { BaseWeights, WeightRange } from '../weights/base-weights.ts'
import { Scratch } from '../weights/scratch.ts'
import { Programs } from './programs.ts'
import {
  denseWeights,
  inputName,
  isEmbedding,
  type PassShape,
  signatureOf,
  type TracedPart,
  tracePart,
  widthOf,
} from './trace-part.ts'

export interface BlockwiseComponents {
  engine: TracedEngine
  /** The adapter's parameters and gradients. */
  memory: TrainingMemory
  plan: {
    weights: BaseWeights
    /**
     * Whether to use gradient checkpointing (Chen et al. 2016, arXiv:1604.06174), which stores only each block's input
     * for the backward pass.
     */
    recomputes: boolean
  }
}

interface Step {
  part: AdaptedPart
  traced: TracedPart
  inputs: Batch
  /** The activations that the backward pass reads. Absent if they are recomputed. */
  kept: Bindings | undefined
}

/** Stores what a forward pass leaves for its backward pass. After the backward pass, the tape can be used again. */
export class Tape {
  readonly scratch = new Scratch()
  steps: Step[] = []
}

/**
 * Computes consecutive parts (embedding, blocks) of a model with an adapter one at a time, so that only one needs its
 * frozen weights in float32. Equal blocks share their compiled graphs. Calls must not overlap, and a result is valid
 * until the next call.
 */
export class BlockRow {
  readonly #c: BlockwiseComponents
  readonly #parts: readonly AdaptedPart[]
  readonly #programs: Programs
  readonly #traced = new Map<string, TracedPart>()
  readonly #streams = new Scratch()
  readonly #activations = new Scratch()

  constructor(components: BlockwiseComponents, parts: readonly AdaptedPart[]) {
    this.#c = components
    this.#parts = parts
    this.#programs = new Programs(components.engine)
  }

  /**
   * Runs the forward pass, and returns the last part's output.
   * @param batch holds `inputs`, which are tokens or activations. Packed examples add `positions` and `mask`, which the
   * tape refers to without copying them.
   * @param tape receives what a later `backward` needs
   * @param parameters the adapter's values for this pass alone. @default those in memory
   */
  async forward(
    { inputs, positions, mask }: Batch,
    rows: number,
    tape?: Tape,
    signal?: AbortSignal,
    parameters?: Float32Array,
  ): Promise<Float32Array> {
    const { weights, recomputes } = this.#c.plan
    const first = this.#parts[0]!
    const given = inputs!.length * (isEmbedding(first) ? widthOf(first) : 1)
    const length = given + rows * (first.virtualTokens ?? 0) * widthOf(first)
    const traced = await this.#trace({ rows, time: given / widthOf(first) / rows, packed: mask !== undefined })
    const saved = tape?.scratch.floats(traced.flatMap(({ kept }) => [length, ...(recomputes ? [] : kept.values())]))
    const streams = this.#streams.floats([length, length])
    const steps = this.#parts.map(
      (part, i): Step => ({
        part,
        traced: traced[i]!,
        inputs: {
          [inputName(part)]: (saved?.shift() ?? streams[i % 2]!).subarray(0, i === 0 ? given : length),
          ...(mask && { positions: positions!, mask }),
        },
        kept: saved && !recomputes ? named(traced[i]!.kept.keys(), saved.splice(0, traced[i]!.kept.size)) : undefined,
      }),
    )
    const start = steps[0]!.inputs[inputName(first)] as Float32Array
    if (isEmbedding(first)) weights.gather(first.base.parameters[0]!.name, inputs!, start)
    else start.set(inputs!)
    const output = streams[steps.length % 2]!
    for (const [i, step] of steps.entries()) {
      signal?.throwIfAborted()
      const next = steps[i + 1]
      await this.#programs.run(step.traced.forward, {
        ...(await this.#bind(step, next, parameters)),
        [OUTPUT]: next?.inputs.inputs ?? output,
      })
    }
    if (tape) tape.steps = steps
    return output
  }

  /**
   * Runs the backward pass for a tape that `forward` has filled, and adds the adapter's gradients to those in memory.
   * @returns the gradient of the first block's input
   */
  async backward(tape: Tape, outputGradient: Float32Array, signal?: AbortSignal): Promise<Float32Array> {
    const steps = tape.steps.filter(({ traced }) => traced.backward).reverse()
    const streams = this.#streams.floats([outputGradient.length, outputGradient.length])
    streams[0]!.set(outputGradient)
    for (const [i, step] of steps.entries()) {
      signal?.throwIfAborted()
      const [from, to] = [streams[i % 2]!, streams[(i + 1) % 2]!]
      const bound = await this.#bind(step, steps[i + 1])
      if (!step.kept) await this.#programs.run(step.traced.forward, { ...bound, [OUTPUT]: to })
      await this.#programs.run(step.traced.backward!, { ...bound, [OUTPUT_GRADIENT]: from, [INPUT_GRADIENT]: to })
    }
    return streams[steps.length % 2]!
  }

  async release(): Promise<void> {
    await this.#programs.release()
    this.#activations.release()
  }

  async #trace(shape: PassShape): Promise<TracedPart[]> {
    const keyOf = (part: AdaptedPart): string => JSON.stringify(shape) + signatureOf(part)
    for (const part of this.#parts) {
      if (!this.#traced.has(keyOf(part))) this.#traced.set(keyOf(part), await tracePart(part, shape, this.#c.engine))
    }
    return this.#parts.map(part => this.#traced.get(keyOf(part))!)
  }

  async #bind(
    { part, traced, inputs, kept }: Step,
    next: Step | undefined,
    parameters?: Float32Array,
  ): Promise<Bindings> {
    const { memory, plan } = this.#c
    const rangesOf = (of: AdaptedPart): WeightRange[] => denseWeights(of).map(({ name }) => plan.weights.rangeOf(name))
    const weights = await plan.weights.load(rangesOf(part), next && rangesOf(next.part))
    const adapter: ParameterLayout = {
      ...memory.layout,
      tensors: traced.adapter.tensors.map(({ name }, i) => ({
        ...slotOf(memory.layout, part.parameters[i]!.name),
        name,
      })),
    }
    return {
      ...feedsOf({ ...inputs, ...named(traced.weights, weights) }),
      ...views(adapter, parameters ?? memory.parameters, parameterName),
      ...sumsIn(adapter, memory.gradients),
      ...(kept ?? named(traced.kept.keys(), this.#activations.floats([...traced.kept.values()]))),
    }
  }
}

const named = (names: Iterable<string>, vectors: readonly Float32Array[]): Bindings =>
  Object.fromEntries(Array.from(names, (name, i) => [name, vectors[i]!]))
