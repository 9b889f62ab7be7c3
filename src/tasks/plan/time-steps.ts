import type { TrainerDescription } from '../../compute/trainer/trainer.ts'
import type { TrainerConfig } from '../../compute/trainer/trainer-config.ts'
import type { TelemetryEvent } from '../../core/events/telemetry.ts'
import { processorTime } from '../../core/machine/processor-time.ts'
import type { TensorSpec } from '../../core/model/layout.ts'
import { openTrainer } from '../../peer/starting/setup/open-trainer.ts'
import type { TaskContext } from '../context.ts'

/**
 * How many steps are timed. The first compile graphs, and are `untimed`. Batches differ in length, so as many are timed
 * as fit into `ms`, between `least` and `most`.
 */
const STEPS = { untimed: 2, least: 4, most: 30, ms: 15_000 }

/** What a run's work costs on this machine. */
export interface StepTimes {
  description: TrainerDescription
  parameters: number
  tensors: readonly TensorSpec[]
  /** The milliseconds for loading and compiling. */
  openMs: number
  stepMs: number
  /** The processor time of a step, over all threads. */
  stepCpuMs: number
  /** The milliseconds for validating one batch. */
  batchMs: number
  /** The peak resident bytes of this process. */
  memory: number
}

/** Trains for a few steps to time them, and saves nothing. @throws MurmurError see `openTrainer` */
export async function timeSteps({ output, signal, clock }: TaskContext, config: TrainerConfig): Promise<StepTimes> {
  await using resources = new AsyncDisposableStack()
  const view = resources.adopt(await output.taskProgress(), each => each.stop())
  view.show(() => ['Loading the model, to time a few steps'])
  const record = (event: TelemetryEvent): void => {
    if (event.type === 'warning') output.warn(event.message)
  }
  const began = clock.now()
  const trainer = resources.adopt(await openTrainer({ ...config, validationBatches: 1 }, { record }, signal), each =>
    each.close(),
  )
  const train = async (until: number): Promise<void> => {
    await trainer.run(until, ({ step }) => view.show(() => [`Timed step ${step}`]), signal)
    signal.throwIfAborted()
  }
  await trainer.evaluate(signal)
  await train(STEPS.untimed)
  const warm = clock.now()
  const cpu = processorTime().process
  let steps = 0
  while (steps < STEPS.least || (steps < STEPS.most && clock.now() - warm < STEPS.ms))
    await train(STEPS.untimed + ++steps)
  const trained = clock.now()
  const stepCpuMs = (processorTime().process - cpu) / steps
  await trainer.evaluate(signal)
  const stepMs = (trained - warm) / steps
  const batchMs = clock.now() - trained
  return {
    description: trainer.description,
    parameters: trainer.layout.length,
    tensors: trainer.layout.tensors,
    openMs: Math.max(0, warm - began - batchMs - STEPS.untimed * stepMs),
    stepMs,
    stepCpuMs,
    batchMs,
    memory: 1024 * process.resourceUsage().maxRSS,
  }
}
