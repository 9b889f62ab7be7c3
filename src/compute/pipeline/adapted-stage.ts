import type { Arena } from '../../core/arena.ts'
import { MurmurError } from '../../core/errors.ts'
import type { StageHost } from '../../core/stage-host.ts'
import { BlockRow, Tape } from '../blockwise/block-row.ts'
import { ChunkedHead } from '../blockwise/chunked-head.ts'
import { type BasePlan, type BlockwiseModel, type PrepareBaseInit, prepareBase } from '../blockwise/prepare-base.ts'
import type { OpenData } from '../data/open-data.ts'
import type { Batch } from '../engine/engine.ts'
import { onnxEngine } from '../engine/onnx-engine.ts'
import type { Elements } from '../engine/session.ts'
import type { Stage } from '../models/stages.ts'
import { assembleStage, inFlight, type OpenedStage, type OpenStageInit } from './open-stage.ts'
import { exampleSequences, sequenceLengths } from './sequence-batches.ts'
import type { BackwardPass, Pass, StageSlot } from './stage-row.ts'

type Values = Float32Array<SharedArrayBuffer>

interface AdaptedStageInit extends OpenStageInit, Pick<PrepareBaseInit, 'memory' | 'reservedBytes' | 'signal'> {
  data: Pick<OpenData, 'lengths'>
}

/**
 * Opens one stage of a LoRA run, and reads only its blocks of the base. A micro-batch is one sequence. Steps do not overlap, because
 * the weight of an example depends on the others in its batch.
 * @throws MurmurError see `prepareBase`
 */
export async function openAdaptedStage(
  model: BlockwiseModel,
  stage: Stage & Pick<StageHost, 'layouts'>,
  init: AdaptedStageInit,
): Promise<OpenedStage & { plan: BasePlan }> {
  const { layout, parameters, arena, threads, batchSize, data } = init
  const [context, width] = stage.output.shape as [number, number]
  const lengths = sequenceLengths(context)
  const own = model.parts.filter(part => stage.row.includes(part))
  const head = stage.head && model.parts.at(-1)!
  const tapes = Math.min(inFlight(init.count), batchSize)
  const plan = await prepareBase(model, {
    ...init,
    parts: head ? [...own, head] : own,
    shapes: lengths.map(time => ({ rows: 1, time, packed: false })),
    tapes,
    // Activations and their gradient, both as they arrive and as they leave.
    reservedBytes: init.reservedBytes + 4 * tapes * context * width * Float32Array.BYTES_PER_ELEMENT,
  })
  const memory = { layout, parameters, gradients: arena.floats(layout.length) }
  const components = { engine: onnxEngine({ threads }), memory, plan }
  const blocks = new BlockRow(components, own)
  const sizes = lengths.map(time => time * width)
  const slots = Array.from({ length: tapes }, () => new SequenceSlot(blocks, sizes, arena))
  const graphs = {
    memory,
    row: { slots, keptBytes: 0, release: () => blocks.release() }, // the plan accounts for activations
    head: head && new ChunkedHead(components, head),
    ...(data.lengths && { divide: (batch: Batch) => exampleSequences(batch, lengths) }),
  }
  return { ...assembleStage(stage, graphs, { ...init, microBatches: batchSize, lockstep: true }), plan }
}

/** A sequence between its forward and its backward pass. */
class SequenceSlot implements StageSlot {
  output: Values
  outputGradient: Values
  readonly #blocks: BlockRow
  readonly #sizes: readonly number[]
  readonly #room: readonly [Values, Values]
  readonly #tape = new Tape()

  /** @param sizes that activations may have, ascending. A caller must not make this peer compile graphs for others. */
  constructor(blocks: BlockRow, sizes: readonly number[], arena: Arena) {
    this.#blocks = blocks
    this.#sizes = sizes
    this.output = arena.floats(sizes.at(-1)!)
    this.outputGradient = arena.floats(sizes.at(-1)!)
    this.#room = [this.output, this.outputGradient]
  }

  async forward(inputs: Elements, { turn, trains }: Pass): Promise<void> {
    if (inputs instanceof Float32Array && !this.#sizes.includes(inputs.length)) {
      const message = `Expected ${this.#sizes.join(' or ')} activations, got ${inputs.length}`
      throw new MurmurError({ code: 'MESSAGE_INVALID', message })
    }
    await turn(async () => {
      const output = await this.#blocks.forward({ inputs }, 1, trains ? this.#tape : undefined)
      this.output = this.#room[0].subarray(0, output.length)
      this.outputGradient = this.#room[1].subarray(0, output.length)
      this.output.set(output)
    })
  }

  async backward({ lastTurn }: BackwardPass, gradient: Float32Array | undefined): Promise<void> {
    await lastTurn(async () => {
      const found = await this.#blocks.backward(this.#tape, this.outputGradient)
      gradient?.set(found)
    })
  }
}
