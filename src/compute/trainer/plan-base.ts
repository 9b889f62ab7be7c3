import { freeMemory } from '../../core/machine/free-memory.ts'
import { rowsPerPass } from '../blockwise/blockwise-graph.ts'
import { type BasePlan, isBlockwise, prepareBase } from '../blockwise/prepare-base.ts'
import { packShapes } from '../data/examples/pack-examples.ts'
import { type BackendName, isEager } from '../engine/engine.ts'
import { trainingBytes } from './memory-limit.ts'
import type { OpenRun } from './open-run.ts'
import type { TrainerConfig } from './trainer-config.ts'

const FLOAT = Float32Array.BYTES_PER_ELEMENT

/** The number of vectors of the adapter's size that a peer holds for exchanges, checkpoints and sums of gradients. */
export const ADAPTER_COPIES = 10

/**
 * The largest base and micro-batch that run as one graph on a GPU. ONNX Runtime does not tell a GPU's memory, but
 * nearly all hold this much, in float32 and with its activations.
 */
const SMALL_ON_GPU = { bytes: 2e9, tokens: 512 }

/**
 * Prepares the base of a LoRA run for block-wise training on a backend.
 * @returns the plan, or undefined where the model runs as one graph without one
 * @throws MurmurError see `prepareBase`
 */
export async function planBase(
  { model, layout, data }: OpenRun,
  { batch, optimizer, own }: TrainerConfig,
  { backend, evaluatesOnly, signal }: { backend: BackendName; evaluatesOnly?: boolean; signal?: AbortSignal },
): Promise<BasePlan | undefined> {
  if (!isBlockwise(model) || isEager(backend)) return undefined
  const { memory, microBatches = 1 } = own.compute
  const together = batch / microBatches
  const isSmall =
    FLOAT * model.frozen.layout.length <= Math.min(SMALL_ON_GPU.bytes, freeMemory() / 2) &&
    model.tokens(together) <= SMALL_ON_GPU.tokens
  // As one graph, nothing is copied to and from the device between blocks.
  if (backend !== 'cpu' && memory === undefined && !data.lengths && isSmall) return undefined
  const shapes = data.lengths
    ? packShapes(data.lengths).map(({ tokens }) => ({ rows: 1, time: tokens, packed: true }))
    : [{ rows: rowsPerPass(own.privacy ? batch : together, model.context), time: model.context, packed: false }]
  const masks = data.lengths ? batch * shapes.at(-1)!.time ** 2 : 0
  const reservedBytes = trainingBytes(layout, optimizer) + FLOAT * (ADAPTER_COPIES * layout.length + masks)
  const suitsOneGraph = backend === 'cpu' && !data.lengths && !own.privacy && !evaluatesOnly
  return await prepareBase(model, {
    parts: model.parts,
    shapes,
    tapes: evaluatesOnly ? 0 : 1,
    graphTokens: suitsOneGraph ? model.tokens(together) : undefined,
    reservedBytes,
    memory,
    signal,
  })
}
