import { requireCombinable } from '../../core/combinations/conflicts.ts'
import { threadShare } from '../../core/machine/machine-share.ts'
import { systemClock } from '../../core/time/clock.ts'
import type { Arena } from '../../core/vectors/arena.ts'
import { sharedFloats } from '../../core/vectors/parameters.ts'
import type { WeightFormat } from '../decoder/weight-format.ts'
import { zeroBatch } from '../engine/batches.ts'
import { type BuiltInBackend, isEager, type TrainingGraph, type TrainingMemory } from '../engine/engine.ts'
import type { Model } from '../models/model.ts'
import { type Protection, privateGraph } from '../privacy/private-graph.ts'
import { fakeQuantize } from '../weights/fake-quantize.ts'
import { type CompileGraphInit, compileGraph } from './compile-graph.ts'
import { type DeviceReplicaInit, deviceReplica } from './device-replica.ts'
import type { ExamplePacking } from './example-graph.ts'
import { buildReplica } from './host-replica.ts'
import { rehearse } from './rehearse.ts'
import type { Replica } from './replica.ts'
import { SharingGraph } from './sharing-graph.ts'
import type { SiteExpert } from './site-expert.ts'

/**
 * Quantization-aware training. The graph reads a rounded copy of the parameters, and its gradient updates the float32 ones: the
 * straight-through estimator (Bengio et al. 2013, arXiv:1308.3432). Optimizers, checkpoints and exchanges never see the copy.
 */
async function quantizedGraph(
  model: Model,
  weights: WeightFormat,
  memory: TrainingMemory,
  compile: (memory: TrainingMemory) => Promise<TrainingGraph>,
): Promise<TrainingGraph> {
  const rounded = { ...memory, parameters: sharedFloats(memory.layout.length) }
  const graph = await compile(rounded)
  // The parameters are rounded before every pass, since exchanges and restored checkpoints change them too.
  const round = (): void => fakeQuantize(model, weights, memory, rounded)
  return {
    backend: graph.backend,
    threads: graph.threads,
    activationBytes: graph.activationBytes,
    lossAndGradients(batch, init) {
      round()
      return graph.lossAndGradients(batch, init)
    },
    evaluate(batch) {
      round()
      return graph.evaluate(batch)
    },
    orthogonalize: (vector, layout) => graph.orthogonalize(vector, layout),
    release: () => graph.release(),
  }
}

export interface OpenReplicaInit extends DeviceReplicaInit, Pick<CompileGraphInit, 'plan'> {
  /** The initial parameters, which must lie in `arena`. */
  parameters: Float32Array<SharedArrayBuffer>
  arena: Arena
  /** Whether peers average their gradients, so that updates will be given `reduce`. @default false */
  averagesGradients?: boolean | undefined
  /** Names of the shards that are trained at first. @default all */
  trains?: readonly string[] | undefined
  /** Whether the experts that other peers train get gradients too. @default false */
  feedback?: boolean | undefined
  /** CPU threads. Must be >= 1. @default the machine's cores, shared with its other peers */
  threads?: number
  /** How to pack examples. Present if batches hold examples of any length. */
  packing?: ExamplePacking | undefined
  /** The forward pass sees the weights rounded to this format. @default as they are */
  quantization?: WeightFormat | undefined
  /** Makes the gradients private. @default they are exact */
  protection?: Protection | undefined
  /**
   * The site's pinned expert: a second LoRA beside the shared adapter, which other peers never get. If there is one,
   * `model` and `packing` include its rank, but `layout` and `parameters` do not.
   */
  expert?: SiteExpert | undefined
}

/**
 * Opens a replica on a backend: in the device's memory if ONNX Runtime can hold tensors there (`webgpu`, as one graph),
 * else in main memory.
 * @throws MurmurError `KERNEL_UNSUPPORTED`, `BACKEND_UNAVAILABLE`, `USAGE`
 */
export async function openReplica(backend: BuiltInBackend, init: OpenReplicaInit): Promise<Replica> {
  const used = {
    mixed: init.precision === 'mixed',
    gradientAveraging: init.averagesGradients === true,
    examples: init.packing !== undefined && !init.plan,
    someExperts: init.trains !== undefined,
    quantization: init.quantization !== undefined,
    privacy: init.protection !== undefined,
  }
  requireCombinable({ ...used, [backend]: true }, { backend, precision: init.precision, trains: init.trains })
  const { expert } = init
  // With a `plan`, a LoRA model is computed block by block.
  if (backend === 'webgpu' && !init.protection && !init.plan && !expert)
    return await deviceReplica(backend, init.parameters, init)
  const { model, layout, parameters, arena, microBatches, trains, threads, protection, quantization } = init
  const compileWhole = async (memory: TrainingMemory, count: number) => {
    const compileOn = (bound: TrainingMemory) =>
      compileGraph(model, bound, { ...init, backend, threads: count, clip: protection?.plan.clip })
    const open = () => (quantization ? quantizedGraph(model, quantization, memory, compileOn) : compileOn(memory))
    const mayUseGpu = backend !== 'cpu' && backend !== 'javascript'
    const graph = mayUseGpu
      ? await rehearse(backend, init.precision, async () => runOnce(await open(), init))
      : await open()
    return protection ? privateGraph(graph, memory, protection) : graph
  }
  // The shared adapter's gradient depends on the expert, so clipping and noise must cover both.
  const compileFor = (memory: TrainingMemory, count = 1) =>
    expert ? expert.graph(memory, joined => compileWhole(joined, count)) : compileWhole(memory, count)
  const sharesCores = backend === 'cpu' && threads === undefined
  const compile = async (memory: TrainingMemory) =>
    sharesCores
      ? await SharingGraph.compile({
          clock: systemClock,
          share: () => threadShare(),
          compile: count => compileFor(memory, count),
        })
      : await compileFor(memory, threads)
  const memory = { layout, parameters, gradients: arena.floats(layout.length), trains, feedback: init.feedback }
  const graph = await compile(memory)
  return buildReplica(init, {
    graph,
    compile,
    memory,
    arena,
    expert,
    microBatches: protection || init.packing ? 1 : microBatches,
    precision: isEager(backend) ? undefined : init.precision,
  })
}

/**
 * Tries a graph on one batch, and releases it if that fails. This writes only gradients, so parameters and optimizer
 * state need no restoring.
 */
async function runOnce(graph: TrainingGraph, init: OpenReplicaInit): Promise<TrainingGraph> {
  const { model, batchSize, microBatches, packing, protection } = init
  const batch = packing?.sample ?? zeroBatch(model.inputs(protection ? batchSize : batchSize / microBatches))
  try {
    await graph.lossAndGradients(batch)
    await graph.evaluate(batch)
    return graph
  } catch (error) {
    await graph.release()
    throw error
  }
}
