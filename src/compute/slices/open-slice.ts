import type { SliceHost } from '../../core/model/shard-host.ts'
import { onnxEngine } from '../engine/onnx-engine.ts'
import { Orthogonalizers } from '../engine/orthogonalize.ts'
import { openHead } from '../engine/stage/head-graph.ts'
import { openRow, type RowGraph } from '../engine/stage/row-graph.ts'
import type { ModelPart } from '../models/model.ts'
import type { Slice } from '../models/slices.ts'
import { microBatchesOf, type OpenStageInit } from '../pipeline/open-stage.ts'
import { StageGraph } from '../pipeline/stage-graph.ts'
import { buildReplica, type HostReplica } from '../replica/host-replica.ts'
import { SliceGraph } from './slice-graph.ts'
import { SlicedRow } from './sliced-row.ts'

/**
 * The number of micro-batches in a step. Both are under way at once: while the values of one travel, the slices compute
 * the other.
 */
export const SLICED_MICRO_BATCHES = 2

/**
 * Opens the replica of a peer that hosts one slice of a model under tensor parallelism.
 * @throws MurmurError `KERNEL_UNSUPPORTED`
 */
export async function openSlice(
  slice: Slice & Pick<SliceHost, 'layouts'>,
  init: OpenStageInit,
): Promise<{ replica: HostReplica; host: SliceHost }> {
  const { layout, parameters, arena, threads, clock, compute, index, count } = init
  const microBatches = microBatchesOf(init.batchSize, SLICED_MICRO_BATCHES)
  const batchSize = init.batchSize / microBatches
  const memory = { layout, parameters, gradients: arena.floats(layout.length) }
  const { input } = slice.layers[0]!.norm
  const open = (part: ModelPart): Promise<RowGraph> =>
    openRow({ row: [part], output: input }, memory, { batchSize, slots: microBatches, threads, arena })
  const components = { clock, compute, memory, orthogonalizers: new Orthogonalizers(onnxEngine({ threads })) }
  const activations = input.shape.reduce((product, size) => product * size, batchSize)
  const place = { index, count, activations, layouts: slice.layouts, microBatches, threads }
  if (index > 0) {
    const branches: RowGraph[] = []
    for (const { branch } of slice.layers) branches.push(await open(branch))
    const host = new SliceGraph({ ...components, branches, arena }, place)
    return { replica: buildReplica(init, { graph: host, memory, arena }), host }
  }
  const layers: { norm: RowGraph; branch: RowGraph }[] = []
  for (const { norm, branch } of slice.layers) layers.push({ norm: await open(norm), branch: await open(branch) })
  const row = new SlicedRow({ embedding: await open(slice.embedding), layers, arena })
  const head = await openHead(slice.head, memory, { batchSize, threads })
  // The first slice runs as a pipeline of one stage, whose row other peers help to compute.
  const graph = new StageGraph({ ...components, row, head }, place)
  graph.connect(graph)
  // Steps are never stale: slices cannot predict their weights, and need links so fast that staleness would only raise
  // the loss.
  graph.pace({ staleness: 0, inFlight: 0 })
  const host: SliceHost = {
    ...place,
    layers: layers.length,
    places: 0,
    connect: link => row.connect(link),
    pass: async () => {
      throw new Error('Expected no calls: the first slice calls the others')
    },
  }
  return { replica: buildReplica(init, { graph, memory, arena }), host }
}
