import { requireCombinable } from '../../core/combinations/conflicts.ts'
import type { Division } from '../../core/model/shard-layout.ts'
import { isBlockwise } from '../blockwise/prepare-base.ts'
import { type BackendName, isEager, type TracedBackend } from '../engine/engine.ts'
import { type BackendOrder, type FallbackInit, onFirstBackend } from '../engine/fallback.ts'
import { onnxEngine } from '../engine/onnx-engine.ts'
import { updateSettingsOf } from '../optim/update-settings.ts'
import { openAdaptedStage } from '../pipeline/adapted-stage.ts'
import { loadBlockwiseStage } from '../pipeline/blockwise-stage.ts'
import type { Compute } from '../pipeline/computing-queue.ts'
import { type OpenedStage, openStage } from '../pipeline/open-stage.ts'
import { openSlice } from '../slices/open-slice.ts'
import { type AssembleTrainerComponents, assembleTrainer } from './assemble-trainer.ts'
import { trainingBytes } from './memory-limit.ts'
import type { OpenRun } from './open-run.ts'
import { ADAPTER_COPIES } from './plan-base.ts'
import { loadPytorchStage } from './pytorch-replica.ts'
import type { Trainer } from './trainer.ts'
import type { ComputeInit, TrainerConfig } from './trainer-config.ts'

type StageBackend = TracedBackend | 'pytorch'

export interface ShardTrainerInit
  extends Pick<AssembleTrainerComponents, 'arena' | 'clock' | 'position'>,
    Pick<FallbackInit, 'onNotice'> {
  /** The backends that a stage tries, in order. @default cpu */
  order?: BackendOrder<BackendName> | undefined
  /** The parameters, filled with their initial values. */
  parameters: Float32Array<SharedArrayBuffer>
  threads: number
  /** Wraps each computation, so that a simulation can give it virtual time. @default it runs as it is */
  compute?: Compute | undefined
  /** Cancels the loading of a base. */
  signal?: AbortSignal | undefined
}

/** Builds the trainer of a peer that hosts one stage or slice of a model, in this thread. */
export async function shardTrainer(
  { data, model, layout, stage, slice }: OpenRun,
  config: TrainerConfig,
  init: ShardTrainerInit,
): Promise<Trainer> {
  const { arena, clock, position, threads, signal } = init
  const { optimizer, batch: batchSize, own, division } = config
  const place = {
    ...init,
    ...updateSettingsOf(config),
    layout,
    batchSize,
    index: own.part ?? 0,
    count: division!.count,
  }
  const components = { config, model, data, arena, clock, position }
  const stream = own.stream ?? own.partition.index
  if (!stage) {
    const { replica, host } = await openSlice(slice!, place)
    return assembleTrainer({ ...components, replica, slice: host }, stream)
  }
  const open = async (backend: StageBackend): Promise<OpenedStage & Pick<AssembleTrainerComponents, 'plan'>> => {
    const adapted = { ...place, backend, data }
    if (backend === 'pytorch')
      return await openAdaptedStage(stage, adapted, load => loadPytorchStage(config, model, stage, load, init))
    requireCombinable({ builtInStages: true, mixed: own.compute.precision === 'mixed' })
    if (!isBlockwise(model)) return await openStage(stage, { ...place, backend })
    const blockwise = {
      engine: onnxEngine({ backend, threads }),
      reservedBytes: trainingBytes(layout, optimizer) + ADAPTER_COPIES * init.parameters.byteLength,
      memory: own.compute.memory,
      signal,
    }
    return await openAdaptedStage(stage, adapted, load => loadBlockwiseStage(model, stage, load, blockwise))
  }
  const { order = { names: ['cpu'], first: 'required' } } = init
  const names = order.names.filter((name): name is StageBackend => !isEager(name))
  const fallback = { strict: own.compute.strict, onNotice: init.onNotice }
  const { replica, host, plan } = await onFirstBackend({ ...order, names }, fallback, open)
  return assembleTrainer({ ...components, replica, stage: host, plan }, stream)
}

/** Refuses flags that a stage or slice cannot follow. @throws MurmurError `USAGE` */
export function requirePlainCompute(
  { kind }: Division,
  { backend = 'cpu', precision = 'float32', microBatches = 1 }: ComputeInit,
): void {
  const stages = kind === 'stage'
  const form = { stages, builtInStages: stages && backend !== 'auto' && backend !== 'pytorch', slices: !stages }
  if (backend !== 'auto')
    requireCombinable({ ...form, [backend]: true }, { option: '--backend', expected: 'cpu', got: backend })
  requireCombinable(
    { ...form, mixed: precision === 'mixed' },
    { option: '--precision', expected: 'float32', got: precision },
  )
  requireCombinable(
    { ...form, microBatches: microBatches !== 1 },
    { option: '--micro-batches', expected: 1, got: microBatches },
  )
}
