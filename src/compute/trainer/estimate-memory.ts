import prettyBytes from 'pretty-bytes'
import { MurmurError } from '../../core/errors.ts'
import { obtainableMemory } from '../../core/machine/free-memory.ts'
import { trainedShards } from '../../core/model/shard-layout.ts'
import { packShapes } from '../data/examples/pack-examples.ts'
import { activationBytes } from '../engine/liveness.ts'
import { optimize } from '../engine/optimize.ts'
import { traceTraining } from '../engine/training-graph.ts'
import type { SequenceModel } from '../models/model.ts'
import { packedModel } from '../models/packed-model.ts'
import { blocksOf, mixtureOf, transformerOf } from '../models/registry.ts'
import { LONG_SEQUENCE } from '../models/tiled-attention.ts'
import { feedbackBytes, requireMemory, trainingBytes } from './memory-limit.ts'
import type { OpenRun } from './open-run.ts'
import type { TrainerConfig } from './trainer-config.ts'

const FLOAT = Float32Array.BYTES_PER_ELEMENT

/**
 * Refuses a run that cannot fit into memory before it allocates, because Linux grants any amount and kills the process
 * when it is used. The estimate leaves out the runtime's overhead, so that a run that fits is not refused. A teacher is
 * in memory already, and `planBase` accounts for a base.
 * @param hasActivations false where activations are on a GPU, or where there is no backward pass
 * @throws MurmurError `USAGE` with the needed and the available bytes
 */
export async function requireTrainingMemory(
  run: OpenRun,
  config: TrainerConfig,
  hasActivations = true,
  obtainable = obtainableMemory(),
): Promise<void> {
  const { layout, data } = run
  const { memory } = config.own.compute
  const trained =
    trainingBytes(layout, config.optimizer) + (mixtureOf(config.model)?.feedback ? feedbackBytes(layout) : 0)
  requireMemory(trained, memory)
  const copies = (data.lengths ? 1 : 0) + (config.quantization ? 1 : 0)
  const state = trained + copies * FLOAT * layout.length
  const available = Math.max(obtainable, memory ?? 0)
  const activations = hasActivations ? await estimateActivations(run, config, available - state) : 0
  const needed = state + activations
  if (needed <= available) return
  const remedy =
    state > available
      ? 'choose a smaller model, or divide it with `stages` or `slices` (see `murmur plan`)'
      : data.lengths
        ? `lower model.context, as the longest example has ${data.lengths.longest + 1} tokens`
        : `raise --micro-batches, or lower --batch or ${config.data.kind === 'images' ? 'data.size' : 'model.context'}`
  throw new MurmurError({
    code: 'USAGE',
    message: `Training needs at least ${prettyBytes(needed)} of memory (${prettyBytes(state)} for parameters, gradients and optimizer state, ${prettyBytes(activations)} for activations), and ${prettyBytes(available)} are available: ${remedy}. To count on swap, pass a larger --memory`,
    details: { needed, available, activations },
  })
}

/**
 * Estimates the bytes of the activations. It goes from cheap to exact methods, and stops when it is clear whether they
 * fit into `room`.
 */
async function estimateActivations(
  { model, layout, data }: OpenRun,
  config: TrainerConfig,
  room: number,
): Promise<number> {
  const { compute, privacy, trains } = config.own
  const { lengths } = data
  // DP-SGD and stages choose their own micro-batches, down to one row.
  const rows = lengths || privacy || config.division ? 1 : config.batch / (compute.microBatches ?? 1)
  // The longest example's shape is compiled only when that example is drawn, so it has to be checked here.
  const shape = lengths && packShapes(lengths).find(({ tokens }) => tokens >= lengths.longest)
  const least = attentionBytes(config, rows, shape?.tokens ?? (model as SequenceModel).context)
  if (least > room || config.division) return least
  const memory = {
    layout,
    trains: trains && trainedShards(layout, trains),
    feedback: mixtureOf(config.model)?.feedback,
  }
  const traced = shape ? packedModel(model as SequenceModel, shape) : model
  // A model that cannot be traced is not an error here: opening the backend reports it, or falls back.
  const graph = await traceTraining(traced, rows, memory, 'float32').catch(() => undefined)
  if (!graph) return least
  const rough = activationBytes(graph)
  return rough <= room ? rough : activationBytes(optimize(graph))
}

/**
 * Returns a lower bound on the activations: the unmasked attention weights that the backward pass reads, and a mask.
 * Tracing allocates masks, so this is checked first.
 */
function attentionBytes({ model, division, own }: TrainerConfig, rows: number, tokens: number): number {
  const transformer = transformerOf(own.models?.base?.settings ?? model)
  if (!transformer) return 0
  const heads = division ? 1 : blocksOf(transformer).reduce((sum, block) => sum + block.heads, 0)
  // A long sequence stores no weights, but its mask lies in the traced graph, the serialised one and the runtime.
  const triangles = tokens < LONG_SEQUENCE ? rows * heads + 1 : 3
  return (FLOAT * triangles * tokens ** 2) / 2
}
