import { BlockRow, Tape } from '../blockwise/block-row.ts'
import { ChunkedHead } from '../blockwise/chunked-head.ts'
import { type BasePlan, type BlockwiseModel, type PrepareBaseInit, prepareBase } from '../blockwise/prepare-base.ts'
import { packedAttention } from '../data/examples/pack-examples.ts'
import type { Batch } from '../engine/engine.ts'
import type { Elements } from '../engine/session.ts'
import type { HeadGraph } from '../engine/stage/head-graph.ts'
import type { TracedEngine } from '../engine/training-graph.ts'
import type { Stage } from '../models/stages.ts'
import type { SequenceGraphs, SequenceLoad } from './adapted-stage.ts'
import { rowsOf } from './packed-passes.ts'
import { inPieces } from './pass-pieces.ts'

const SHORT = [32, 64, 96, 128, 192]

/** Rows up to this length get a mask even for one example, so that each of them is compiled once. */
const MASKED = 256

/** The most tokens of several examples that are computed at once, since they need a mask for all pairs of tokens. */
const MOST_MASKED = 1024

/**
 * Returns the lengths to which rows are padded, ascending. Each is compiled, so a caller must not be able to choose
 * others.
 */
function paddedLengths(most: number): number[] {
  const lengths = SHORT.filter(length => length < most)
  for (let length = 256; length < most; length *= 2) lengths.push(length)
  return [...lengths, most]
}

function padded<T extends Elements>(values: T, length: number): T {
  if (values.length === length) return values
  const longer = values instanceof Int32Array ? new Int32Array(length) : new Float32Array(length)
  longer.set(values)
  return longer as T
}

/** Wraps a head so that the targets are padded, with weights of 0, to one of a few counts. */
function paddedHead(head: HeadGraph, lengths: readonly number[]): HeadGraph {
  const pad = ({ inputs, rows, targets }: Batch): Batch => {
    const { length } = targets!
    const count = [8, ...lengths].find(each => each >= length)!
    const weights = new Float32Array(count).fill(1 / length, 0, length)
    return { inputs: inputs!, rows: padded(rows!, count), targets: padded(targets!, count), weights }
  }
  return {
    lossAndGradients: batch => head.lossAndGradients(pad(batch)),
    evaluate: batch => head.evaluate(pad(batch)),
    release: () => head.release(),
  }
}

/**
 * Loads a pipeline stage's blocks of a base, and returns their graphs on the built-in engine.
 * @throws MurmurError see `prepareBase`
 */
export async function loadBlockwiseStage(
  model: BlockwiseModel,
  stage: Stage,
  { memory, slots, limits }: SequenceLoad,
  { engine, ...init }: Pick<PrepareBaseInit, 'memory' | 'reservedBytes' | 'signal'> & { engine: TracedEngine },
): Promise<{ graphs: SequenceGraphs; plan: BasePlan }> {
  const width = stage.output.shape.at(-1)!
  const lengths = paddedLengths(limits.capacity)
  const own = model.parts.filter(part => stage.row.includes(part))
  const head = stage.head && model.parts.at(-1)!
  const plan = await prepareBase(model, {
    ...init,
    parts: head ? [...own, head] : own,
    shapes: lengths.map(time => ({ rows: 1, time, packed: time <= MASKED })),
    tapes: slots,
    // Each slot holds activations and their gradient, both as they arrive and as they leave.
    reservedBytes: init.reservedBytes + 4 * slots * limits.rows * width * Float32Array.BYTES_PER_ELEMENT,
  })
  const components = { engine, memory, plan }
  const blocks = new BlockRow(components, own)
  const tapes = Array.from({ length: slots }, () => new Tape())
  const graphs: SequenceGraphs = {
    async forward(slot, { inputs, packing, trains, predicted }, output) {
      const { prefix, sizes } = packing
      const rows = rowsOf(packing)
      const time = lengths.find(length => length >= rows)!
      const batch = {
        inputs: padded(inputs, (inputs.length / rows) * time),
        ...((sizes.length > 1 || time <= MASKED) && packedAttention(prefix, sizes, time)),
      }
      const found = await blocks.forward(batch, 1, trains ? tapes[slot] : undefined, undefined, predicted)
      output.set(found.subarray(0, output.length))
    },
    async backward(slot, outputGradient, _, gradient) {
      const time = lengths.find(length => length * width >= outputGradient.length)!
      const found = await blocks.backward(tapes[slot]!, padded(outputGradient, time * width))
      gradient?.set(found.subarray(0, gradient.length))
    },
    head: head && paddedHead(new ChunkedHead(components, head), lengths),
    release: () => blocks.release(),
  }
  return { graphs: inPieces(graphs, width, Math.min(limits.capacity, MOST_MASKED)), plan }
}
