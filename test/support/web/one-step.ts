import type { TrainerConfig } from '../../../src/compute/trainer/trainer-config.ts'
import { workerTrainer } from '../../../src/compute/trainer/worker-trainer.ts'

/** So large that rounding the parameters matters little. */
const RATE = 100

export interface FirstStep {
  backend: string
  loss: number
  gradient: Float32Array
}

/** The loss and gradient of a trainer's first step, by the same way in Node and in a page. */
export async function firstStep(config: TrainerConfig): Promise<FirstStep> {
  const plain: TrainerConfig = {
    ...config,
    optimizer: { kind: 'sgd', learningRate: RATE, momentum: 0 },
    schedule: { kind: 'constant', warmup: 0 },
    gradientClip: 0,
  }
  const trainer = await workerTrainer(plain)
  try {
    const [before, after] = [trainer.allocate(trainer.layout.length), trainer.allocate(trainer.layout.length)]
    await trainer.snapshot(0, before)
    let loss = Number.NaN
    let rate = Number.NaN
    const onStep = (report: { loss: number; learningRate: number }) => {
      loss = report.loss
      rate = report.learningRate
    }
    await trainer.run(1, onStep, new AbortController().signal)
    await trainer.snapshot(0, after)
    return {
      backend: trainer.description.backend,
      loss,
      gradient: before.map((value, i) => (value - after[i]!) / rate),
    }
  } finally {
    await trainer.close()
  }
}
