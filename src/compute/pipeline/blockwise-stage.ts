import { BlockRow, Tape } from '../blockwise/block-row.ts'
import { ChunkedHead } from '../blockwise/chunked-head.ts'
import { type BasePlan, type BlockwiseModel, type PrepareBaseInit, prepareBase } from '../blockwise/prepare-base.ts'
import type { TracedEngine } from '../engine/training-graph.ts'
import type { Stage } from '../models/stages.ts'
import type { SequenceGraphs, SequenceLoad } from './adapted-stage.ts'
import { sequenceLengths } from './sequence-batches.ts'

/** A stage's blocks of a base, on the built-in engine. @throws MurmurError see `prepareBase` */
export async function loadBlockwiseStage(
  model: BlockwiseModel,
  stage: Stage,
  { memory, slots }: SequenceLoad,
  { engine, ...init }: Pick<PrepareBaseInit, 'memory' | 'reservedBytes' | 'signal'> & { engine: TracedEngine },
): Promise<{ graphs: SequenceGraphs; plan: BasePlan }> {
  const [context, width] = stage.output.shape as [number, number]
  const own = model.parts.filter(part => stage.row.includes(part))
  const head = stage.head && model.parts.at(-1)!
  const plan = await prepareBase(model, {
    ...init,
    parts: head ? [...own, head] : own,
    shapes: sequenceLengths(context).map(time => ({ rows: 1, time, packed: false })),
    tapes: slots,
    // Activations and their gradient, both as they arrive and as they leave.
    reservedBytes: init.reservedBytes + 4 * slots * context * width * Float32Array.BYTES_PER_ELEMENT,
  })
  const components = { engine, memory, plan }
  const blocks = new BlockRow(components, own)
  const tapes = Array.from({ length: slots }, () => new Tape())
  const graphs: SequenceGraphs = {
    async forward(slot, inputs, trains, output) {
      output.set(await blocks.forward({ inputs }, 1, trains ? tapes[slot] : undefined))
    },
    async backward(slot, outputGradient, _, gradient) {
      const found = await blocks.backward(tapes[slot]!, outputGradient)
      gradient?.set(found)
    },
    head: head && new ChunkedHead(components, head),
    release: () => blocks.release(),
  }
  return { graphs, plan }
}
