import type { Arena } from '../../core/arena.ts'
import { MurmurError } from '../../core/errors.ts'
import type { StageHost } from '../../core/stage-host.ts'
import type { OpenData } from '../data/open-data.ts'
import type { BackendName, Batch, TrainingMemory } from '../engine/engine.ts'
import type { Elements } from '../engine/session.ts'
import type { HeadGraph } from '../engine/stage/head-graph.ts'
import type { Stage } from '../models/stages.ts'
import { assembleStage, inFlight, type OpenedStage, type OpenStageInit } from './open-stage.ts'
import { exampleSequences, sequenceLengths } from './sequence-batches.ts'
import type { BackwardPass, Pass, StageRow, StageSlot } from './stage-row.ts'

type Values = Float32Array<SharedArrayBuffer>

/** How a backend computes a stage's blocks. A sequence has a numbered slot between its two passes. */
export interface SequenceGraphs extends Pick<StageRow, 'collect' | 'release'> {
  forward(slot: number, inputs: Elements, trains: boolean, output: Float32Array): Promise<void>
  /** @param counts see `BackwardPass` @param gradient filled with that of the input */
  backward(slot: number, outputGradient: Float32Array, counts: boolean, gradient?: Float32Array): Promise<void>
  /** Used only in the first stage. */
  head: HeadGraph | undefined
}

/** What a backend must have room for. */
export interface SequenceLoad {
  memory: TrainingMemory
  slots: number
  /** Of the longest sequence, and how many of them the loss counts. */
  tokens: number
  trained: number
}

/**
 * Opens one stage of a LoRA run. A micro-batch is one sequence. Steps do not overlap, because the weight of an example depends on the
 * others in its batch.
 * @param load reads the stage's blocks of the base
 */
export async function openAdaptedStage<Plan>(
  stage: Stage & Pick<StageHost, 'layouts'>,
  init: OpenStageInit & { backend: BackendName; data: Pick<OpenData, 'lengths'> },
  load: (load: SequenceLoad) => Promise<{ graphs: SequenceGraphs; plan: Plan }>,
): Promise<OpenedStage & { plan: Plan }> {
  const { layout, parameters, arena, batchSize, data } = init
  const [context, width] = stage.output.shape as [number, number]
  const lengths = sequenceLengths(context)
  const memory = { layout, parameters, gradients: arena.floats(layout.length) }
  const count = Math.min(inFlight(init.count), batchSize)
  const tokens = lengths.find(length => length >= (data.lengths?.longest ?? context)) ?? context
  const trained = Math.min(tokens, data.lengths?.mostTrained ?? tokens)
  const { graphs, plan } = await load({ memory, slots: count, tokens, trained })
  const slots = Array.from({ length: count }, (_, index) => new SequenceSlot(graphs, { index, lengths, width }, arena))
  const components = {
    memory,
    row: { slots, keptBytes: 0, collect: graphs.collect, release: graphs.release }, // the plan accounts for activations
    head: stage.head && graphs.head,
    ...(data.lengths && { divide: (batch: Batch) => exampleSequences(batch, lengths) }),
  }
  const largest: Batch = stage.head
    ? { inputs: new Int32Array(tokens), rows: new Int32Array(trained), targets: new Int32Array(trained) }
    : { inputs: new Float32Array(tokens * width) }
  const opened = await assembleStage(stage, components, { ...init, largest, microBatches: batchSize, lockstep: true })
  return { ...opened, plan }
}

interface SlotInit {
  index: number
  /** That sequences may have, ascending. A caller must not make this peer compile graphs for others. */
  lengths: readonly number[]
  width: number
}

/** A sequence between its forward and its backward pass. */
class SequenceSlot implements StageSlot {
  output: Values
  outputGradient: Values
  readonly #graphs: SequenceGraphs
  readonly #init: SlotInit
  readonly #room: readonly [Values, Values]

  constructor(graphs: SequenceGraphs, init: SlotInit, arena: Arena) {
    this.#graphs = graphs
    this.#init = init
    this.output = arena.floats(init.lengths.at(-1)! * init.width)
    this.outputGradient = arena.floats(this.output.length)
    this.#room = [this.output, this.outputGradient]
  }

  async forward(inputs: Elements, { turn, trains }: Pass): Promise<void> {
    const { index, lengths, width } = this.#init
    const size = inputs instanceof Float32Array ? inputs.length : inputs.length * width
    if (!lengths.includes(size / width)) {
      const message = `Expected ${lengths.map(time => time * width).join(' or ')} activations, got ${size}`
      throw new MurmurError({ code: 'MESSAGE_INVALID', message })
    }
    this.output = this.#room[0].subarray(0, size)
    this.outputGradient = this.#room[1].subarray(0, size)
    await turn(() => this.#graphs.forward(index, inputs, trains, this.output))
  }

  async backward({ lastTurn }: BackwardPass, gradient: Float32Array | undefined): Promise<void> {
    await lastTurn(counts => this.#graphs.backward(this.#init.index, this.outputGradient, counts, gradient))
  }
}
