import type { Arena } from '../../../core/vectors/arena.ts'
import type { Stage } from '../../models/stages.ts'
import type { TracedBackend, TrainingMemory } from '../engine.ts'
import { type Graph, sizeOf } from '../graph.ts'
import { openSession } from '../open-session.ts'
import { optimize } from '../optimize.ts'
import type { BindableSession, Bindings, Elements, Session, SessionInit } from '../session.ts'
import { feedsOf, parameterName, views } from '../signature.ts'
import { verify } from '../verify.ts'
import { accumulate, sumsIn } from './accumulate.ts'
import { INPUT_GRADIENT, jointGraph, OUTPUT, OUTPUT_GRADIENT } from './joint-graph.ts'
import { layoutRead } from './layout-read.ts'
import { splitGraph } from './split-graph.ts'

export interface RowGraphInit {
  /** The number of examples in a micro-batch. */
  batchSize: number
  /** The most micro-batches that wait between their forward and their backward pass at once. */
  slots: number
  /** The number of threads inside one operation. */
  threads: number
  /** @default 'cpu' */
  backend?: TracedBackend
  /** The arena from which activations are allocated. */
  arena: Arena
}

/** One micro-batch on its way through the parts of a stage. */
export interface RowSlot {
  /** The output of the latest forward pass. */
  readonly output: Float32Array<SharedArrayBuffer>
  /** Room for the gradient of the output, which the backward pass reads. */
  readonly outputGradient: Float32Array<SharedArrayBuffer>
  /**
   * Fills `output`, and stores what `backward` needs. The input must stay as it is until then.
   * @param parameters the parameters for this pass alone. @default those in the stage's memory
   */
  forward(input: Elements, parameters?: Float32Array): Promise<void>
  /**
   * Adds the gradients of the parameters to those in the stage's memory.
   * @returns the gradient of the input, valid until the next backward pass of any slot; undefined for integers
   */
  backward(): Promise<Float32Array | undefined>
}

export interface RowGraph {
  readonly slots: readonly RowSlot[]
  /** The memory that each slot holds between its two passes. */
  readonly savedBytes: number
  release(): Promise<void>
}

/**
 * Compiles the parts of a pipeline stage for a micro-batch: a forward pass that stores activations, and a backward pass
 * that reads them. Both use `memory` in place.
 * @throws MurmurError `KERNEL_UNSUPPORTED`
 */
export async function openRow(
  { row, output }: Pick<Stage, 'row' | 'output'>,
  memory: TrainingMemory,
  { batchSize, slots: count, threads, arena, backend = 'cpu' }: RowGraphInit,
): Promise<RowGraph> {
  const layout = layoutRead(memory.layout, row)
  const { shape, dtype } = row[0]!.input
  const input = { name: 'inputs', shape: [batchSize, ...shape], dtype }
  const outputShape = [batchSize, ...output.shape]
  const joint = await jointGraph({
    layout,
    inputs: [input],
    outputShape,
    run: (parameters, batch) => row.reduce((x, part) => part.run(parameters, x), batch.inputs!),
  })
  const { forward, backward, kept } = splitGraph(optimize(joint, { threads, backend }), OUTPUT, OUTPUT_GRADIENT)
  const sizes = [...kept].map(([name, value]) => [name, sizeOf(value.shape)] as const)
  const passes = { forward: verify(forward, 'the cut'), backward: verify(accumulate(backward, layout), 'the cut') }
  const bound = {
    ...sumsIn(layout, memory.gradients),
    ...(dtype === 'float32' && { [INPUT_GRADIENT]: arena.floats(sizeOf(input.shape)) }),
  }
  const slots: Slot[] = []
  for (let i = 0; i < count; i++) {
    const own = {
      ...Object.fromEntries(sizes.map(([name, size]) => [name, arena.floats(size)])),
      [OUTPUT]: arena.floats(sizeOf(outputShape)),
      [OUTPUT_GRADIENT]: arena.floats(sizeOf(outputShape)),
    }
    const memoryWith = (parameters = memory.parameters as Float32Array): Bindings => ({
      ...views(layout, parameters, parameterName),
      ...bound,
      ...own,
    })
    slots.push(await Slot.open(passes, memoryWith, { provider: backend, threads }))
  }
  return {
    slots,
    savedBytes: 4 * sizes.reduce((total, [, size]) => total + size, 0),
    release: async () => {
      await Promise.all(slots.map(slot => slot.release()))
    },
  }
}

type SlotMemory = (parameters?: Float32Array) => Bindings

class Slot implements RowSlot {
  readonly output: Float32Array<SharedArrayBuffer>
  readonly outputGradient: Float32Array<SharedArrayBuffer>
  readonly #inputGradient: Float32Array | undefined
  readonly #forward: BindableSession
  readonly #backward: Session
  readonly #memoryWith: SlotMemory
  /** The parameters that the forward session is bound to, if not the stage's own. */
  #parameters: Float32Array | undefined
  #input: Elements | undefined

  /** Opens a slot's two sessions. Slots with equal graphs share the compiled ones: see `session-cache.ts`. */
  static async open(
    passes: { forward: Graph; backward: Graph },
    memoryWith: SlotMemory,
    init: SessionInit,
  ): Promise<Slot> {
    const forward = await openSession(passes.forward, memoryWith(), init)
    return new Slot(forward, await openSession(passes.backward, memoryWith(), init), memoryWith)
  }

  private constructor(forward: BindableSession, backward: Session, memoryWith: SlotMemory) {
    const memory = memoryWith()
    this.#memoryWith = memoryWith
    this.#forward = forward
    this.#backward = backward
    this.output = memory[OUTPUT] as Float32Array<SharedArrayBuffer>
    this.outputGradient = memory[OUTPUT_GRADIENT] as Float32Array<SharedArrayBuffer>
    this.#inputGradient = memory[INPUT_GRADIENT] as Float32Array | undefined
  }

  async forward(input: Elements, parameters?: Float32Array): Promise<void> {
    if (parameters !== this.#parameters) this.#forward.bind(this.#memoryWith(parameters))
    this.#parameters = parameters
    this.#input = input
    await this.#forward.run(feedsOf({ inputs: input }))
  }

  async backward(): Promise<Float32Array | undefined> {
    await this.#backward.run(feedsOf({ inputs: this.#input! }))
    return this.#inputGradient
  }

  async release(): Promise<void> {
    await Promise.all([this.#forward.release(), this.#backward.release()])
  }
}
