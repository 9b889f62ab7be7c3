import { isBlockwise } from '../blockwise/prepare-base.ts'
import { openAdaptedStage } from '../pipeline/adapted-stage.ts'
import type { Compute } from '../pipeline/computing-queue.ts'
import { openStage } from '../pipeline/open-stage.ts'
import { openSlice } from '../slices/open-slice.ts'
import { type AssembleTrainerComponents, assembleTrainer } from './assemble-trainer.ts'
import { trainingBytes } from './memory-limit.ts'
import type { OpenRun } from './open-run.ts'
import { ADAPTER_COPIES } from './plan-base.ts'
import type { Trainer } from './trainer.ts'
import type { TrainerConfig } from './trainer-config.ts'

export interface PartTrainerInit extends Pick<AssembleTrainerComponents, 'arena' | 'clock' | 'position'> {
  /** With their first values. */
  parameters: Float32Array<SharedArrayBuffer>
  threads: number
  /** Wraps each computation. @default it runs as it is */
  compute?: Compute | undefined
  /** Trains exactly like a peer with the whole model, but idles at the end of each step. @default false */
  lockstep?: boolean
  /** Cancels the loading of a base. */
  signal?: AbortSignal | undefined
}

/** The trainer of a peer that hosts one stage or slice of a model, in this thread. */
export async function partTrainer(
  { data, model, layout, stage, slice }: OpenRun,
  config: TrainerConfig,
  init: PartTrainerInit,
): Promise<Trainer> {
  const { arena, clock, position } = init
  const { optimizer, gradientClip, batch: batchSize, own, division } = config
  const place = { ...init, layout, batchSize, optimizer, gradientClip, index: own.part ?? 0, count: division!.count }
  const components = { config, model, data, arena, clock, position }
  const stream = own.stream ?? own.partition.index
  if (stage && isBlockwise(model)) {
    const reservedBytes = trainingBytes(layout, optimizer) + ADAPTER_COPIES * init.parameters.byteLength
    const { replica, host, plan } = await openAdaptedStage(model, stage, {
      ...place,
      data,
      reservedBytes,
      memory: own.compute.memory,
    })
    return assembleTrainer({ ...components, replica, stage: host, plan }, stream)
  }
  if (stage) {
    const { replica, host } = await openStage(stage, place)
    return assembleTrainer({ ...components, replica, stage: host }, stream)
  }
  const { replica, host } = await openSlice(slice!, place)
  return assembleTrainer({ ...components, replica, slice: host }, stream)
}
