import type { PassPacking, StageHost } from '../../core/model/shard-host.ts'
import type { Arena } from '../../core/vectors/arena.ts'
import { sequencesOf } from '../data/examples/example.ts'
import { examplesOf } from '../data/examples/example-batch.ts'
import { sharedPrefix } from '../data/examples/pack-examples.ts'
import type { OpenData } from '../data/open-data.ts'
import type { BackendName, Batch, TrainingMemory } from '../engine/engine.ts'
import type { Elements } from '../engine/session.ts'
import type { HeadGraph } from '../engine/stage/head-graph.ts'
import type { Stage } from '../models/stages.ts'
import { assembleStage, type OpenedStage, type OpenStageInit, slotsFor } from './open-stage.ts'
import { headRows, type MicroBatch, type PassLimits, packPasses, passLimits, requirePacking } from './packed-passes.ts'
import type { StageGraphComponents } from './stage-graph.ts'
import type { BackwardPass, ForwardPass, StageRow, StageSlot } from './stage-row.ts'

type Values = Float32Array<SharedArrayBuffer>

interface SequencePass {
  inputs: Elements
  packing: PassPacking
  trains: boolean
  /** Predicted weights that replace the adapter's in this pass, but not in its backward pass. */
  predicted: Float32Array | undefined
}

/**
 * How a backend computes the blocks of a pipeline stage in a LoRA run. A row of packed examples occupies a numbered
 * slot between its forward and its backward pass.
 */
export interface SequenceGraphs extends Pick<StageRow, 'collect' | 'release'> {
  forward(slot: number, pass: SequencePass, output: Float32Array): Promise<void>
  /**
   * @param counts whether the gradients count: see `BackwardPass`
   * @param gradient receives the gradient of the input
   */
  backward(slot: number, outputGradient: Float32Array, counts: boolean, gradient?: Float32Array): Promise<void>
  /**
   * The model's head, which only the first stage uses. A batch has `inputs`, and the `targets` of some of their `rows`.
   */
  head: HeadGraph | undefined
}

/** What a backend must have room for. */
export interface SequenceLoad {
  memory: TrainingMemory
  slots: number
  limits: PassLimits
  /** The most tokens that this peer expects to compute at once, and how many of them the loss counts. */
  tokens: number
  trained: number
}

/** What all stages of a LoRA run know from its specification, and which of them this one is. */
interface PackedRowInit extends Pick<OpenStageInit, 'arena' | 'batchSize' | 'index' | 'count'> {
  backend: BackendName
  context: number
  width: number
  /** The model's real width, where a simulation sends narrower rows. @default `width` */
  modelWidth?: number
}

/**
 * Opens one stage of a LoRA run. A micro-batch is one row of packed examples, or of windows of text.
 * @param load reads the stage's blocks of the base
 */
export async function openAdaptedStage<Plan>(
  stage: Stage & Pick<StageHost, 'layouts'>,
  init: OpenStageInit & { backend: BackendName; data: Pick<OpenData, 'lengths'> },
  load: (load: SequenceLoad) => Promise<{ graphs: SequenceGraphs; plan: Plan }>,
): Promise<OpenedStage & { plan: Plan }> {
  const { layout, parameters, arena, batchSize, data } = init
  const [context, width] = stage.output.shape as [number, number]
  const memory = { layout, parameters, gradients: arena.floats(layout.length) }
  const { longest = context, mostTrained = context } = data.lengths ?? {}
  const limits = passLimits(context, batchSize)
  const tokens = Math.min(limits.capacity, batchSize * longest)
  const trained = Math.min(tokens, batchSize * mostTrained)
  const { graphs, plan } = await load({ memory, slots: slotsFor(init.count, batchSize), limits, tokens, trained })
  const { activations, ...row } = packedRow(graphs, { ...init, context, width })
  const largest = largestPass(limits, Math.min(longest, context), trained)
  if (!stage.head) largest.batch = { inputs: new Float32Array(largest.batch.inputs!.length * width) }
  return {
    ...(await assembleStage(stage, { memory, ...row }, { ...init, largest, activations, microBatches: 1 })),
    plan,
  }
}

/** Returns a pass with as many examples of the `longest` length as can travel together, and `trained` rows for the head. */
function largestPass(limits: PassLimits, longest: number, trained: number): MicroBatch {
  const rows = Math.min(limits.rows, limits.examples * longest)
  const sizes = Array.from({ length: Math.ceil(rows / longest) }, (_, i) => Math.min(longest, rows - i * longest))
  const targets = new Int32Array(trained)
  return {
    batch: { inputs: new Int32Array(rows), rows: targets.map((_, i) => i), targets },
    share: 1,
    packing: { prefix: 0, sizes, spans: [[0, rows]] },
  }
}

/** Returns what a `StageGraph` needs to send packed passes through a backend's graphs. */
export function packedRow(
  graphs: SequenceGraphs,
  init: PackedRowInit,
): Pick<StageGraphComponents, 'row' | 'head' | 'divide'> & { activations: number } {
  const { context, width, batchSize, count } = init
  const limits = passLimits(context, batchSize)
  const slots = Array.from(
    { length: slotsFor(count, batchSize) },
    (_, index) => new PackedSlot(graphs, { index, limits, width, isLast: init.index === count - 1 }, init.arena),
  )
  const divide = (batch: Batch, inFlight: number): MicroBatch[] => {
    const examples = examplesOf(batch, context).flatMap(sequencesOf)
    const prefix = examples.length > 1 ? sharedPrefix(examples) : 0
    const tokens = examples.reduce((sum, example) => sum + example.tokens.length - 1 - prefix, 0)
    // The number of slots is fixed, so larger passes are what fills a long link. At most two batches are under way.
    const filling = Math.min(inFlight / width, 2 * tokens) / slots.length
    return packPasses(examples, Math.max(filling, usualTokens(tokens, init)), limits)
  }
  return {
    row: { slots, savedBytes: 0, collect: graphs.collect, release: graphs.release }, // the plan accounts for activations
    head: init.index === 0 ? graphs.head : undefined,
    divide,
    activations: limits.rows * width,
  }
}

/**
 * Returns the usual number of tokens in a pass, given those of its batch. Small passes keep all stages busy. But
 * PyTorch takes as long to dispatch a block as a GPU takes for about 2^31 / width^2 tokens, so smaller passes would
 * only multiply the operations.
 */
function usualTokens(tokens: number, { backend, width, modelWidth = width, count }: PackedRowInit): number {
  const within = (least: number, value: number, most: number) => Math.max(least, Math.min(value, most))
  return backend === 'pytorch' ? within(128, 2 ** 31 / modelWidth ** 2, 1024) : within(64, tokens / (2 * count), 256)
}

interface SlotInit {
  index: number
  limits: PassLimits
  width: number
  /** Whether this is the last stage, whose output goes to the head, which needs only the trained rows. */
  isLast: boolean
}

/** Holds a row of packed examples between its forward and its backward pass. */
class PackedSlot implements StageSlot {
  output: Values
  outputGradient: Values
  readonly #graphs: SequenceGraphs
  readonly #init: SlotInit
  readonly #room: readonly [Values, Values]
  /** The number of values in the latest pass, and the rows that were sent on, unless all were. */
  #pass: { size: number; sent: readonly number[] | undefined } = { size: 0, sent: undefined }

  constructor(graphs: SequenceGraphs, init: SlotInit, arena: Arena) {
    this.#graphs = graphs
    this.#init = init
    this.output = arena.floats(init.limits.rows * init.width)
    this.outputGradient = arena.floats(this.output.length)
    this.#room = [this.output, this.outputGradient]
  }

  async forward(inputs: Elements, { turn, trains, packing, predicted }: ForwardPass): Promise<void> {
    const { index, limits, width, isLast } = this.#init
    const size = inputs instanceof Float32Array ? inputs.length : inputs.length * width
    requirePacking(packing, size / width, limits)
    const output = this.#room[0].subarray(0, size)
    await turn(() => this.#graphs.forward(index, { inputs, packing, trains, predicted: predicted() }, output))
    const sent = isLast ? headRows(packing) : undefined
    for (const [i, row] of sent?.entries() ?? []) output.copyWithin(i * width, row * width, (row + 1) * width)
    this.#pass = { size, sent }
    this.output = output.subarray(0, sent ? sent.length * width : size)
    this.outputGradient = this.#room[1].subarray(0, this.output.length)
  }

  async backward({ lastTurn }: BackwardPass, gradient: Float32Array | undefined): Promise<void> {
    const { index, width } = this.#init
    const { size, sent } = this.#pass
    // The output has been sent, so its memory can hold the gradient of all rows.
    const whole = sent ? this.#room[0].subarray(0, size).fill(0) : this.outputGradient
    for (const [i, row] of sent?.entries() ?? [])
      whole.set(this.outputGradient.subarray(i * width, (i + 1) * width), row * width)
    await lastTurn(counts => this.#graphs.backward(index, whole, counts, gradient))
  }
}
