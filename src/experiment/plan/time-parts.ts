import { openHead } from '../../compute/engine/stage/head-graph.ts'
import { openRow } from '../../compute/engine/stage/row-graph.ts'
import { cutStages } from '../../compute/models/stages.ts'
import { type TransformerInit, transformer } from '../../compute/models/transformer.ts'
import { microBatchesOf } from '../../compute/pipeline/open-stage.ts'
import { median } from '../../core/math/median.ts'
import { layoutParameters } from '../../core/model/layout.ts'
import { createArena } from '../../core/vectors/arena.ts'

/** The milliseconds that a model's parts take for one micro-batch on this machine. */
export interface PartTimes {
  /** The number of sequences in a micro-batch. */
  sequences: number
  embedding: Record<'forward' | 'backward', number>
  block: Record<'forward' | 'backward', number>
  head: number
  /** The bytes that a block saves for its backward pass. */
  savedBytes: number
}

/** The number of timings whose median counts, after one that warms up. */
const REPETITIONS = 5

/**
 * Times the training passes of a model's embedding, one block and head. All blocks are alike, so the whole model may be
 * too large for this machine.
 */
export async function timeParts(model: TransformerInit, batch: number, threads: number): Promise<PartTimes> {
  const batchSize = batch / microBatchesOf(batch)
  const [first, second] = cutStages(transformer({ ...model, layers: 1 }), 2)
  const arena = createArena()
  const open = async (stage: typeof first) => {
    const layout = layoutParameters(stage!.parameters)
    const memory = { layout, parameters: arena.floats(layout.length), gradients: arena.floats(layout.length) }
    const row = await openRow(stage!, memory, { batchSize, slots: 1, threads, arena })
    return { row, head: stage!.head && (await openHead(stage!.head, memory, { batchSize, threads })) }
  }
  const [embedding, block] = [await open(first), await open(second)]
  const targets = new Int32Array(batchSize * model.context)
  const [own, next] = [embedding.row.slots[0]!, block.row.slots[0]!]
  const times = {
    sequences: batchSize,
    embedding: { forward: await timed(() => own.forward(targets)), backward: await timed(() => own.backward()) },
    block: { forward: await timed(() => next.forward(own.output)), backward: await timed(() => next.backward()) },
    head: await timed(() => embedding.head!.lossAndGradients({ inputs: next.output, targets })),
    savedBytes: block.row.savedBytes,
  }
  await Promise.all([embedding.row.release(), embedding.head?.release(), block.row.release()])
  return times
}

async function timed(compute: () => Promise<unknown>): Promise<number> {
  const times: number[] = []
  for (let repetition = 0; repetition <= REPETITIONS; repetition++) {
    const start = performance.now()
    await compute()
    if (repetition > 0) times.push(performance.now() - start)
  }
  return median(times)
}
