// A user's own loop over a real model, which does what the Python client does: AdamW, shared moments, and clipping through its swarm.
import { clipping } from '../../../src/compute/optim/clip.ts'
import { createOptimizer } from '../../../src/compute/optim/registry.ts'
import { createSchedule } from '../../../src/compute/optim/schedule.ts'
import type { PooledTrainerInit, TrainerPool } from '../../../src/compute/trainer/trainer-pool.ts'
import { ALONE } from '../../../src/core/model/step-scaling.ts'
import type { ExternalTrainer } from '../../../src/peer/external/external-trainer.ts'
import { STEPS } from './tasks.ts'

const BETAS = { first: 0.9, second: 0.95 }

export const tensorsOf = ({ layout }: TrainerPool) =>
  layout.tensors.map(({ name, shape }) => ({ name, shape, role: 'trained' as const }))

/** What the loop saves by itself for a checkpoint. */
export interface SavedAdam {
  /** The last step that it had made, or been moved to. */
  step: number
  age: number
  moments: Record<keyof typeof BETAS, Float32Array>
}

export async function adamLoop(
  pool: TrainerPool,
  init: PooledTrainerInit & { examples: number },
  disk: { saved?: SavedAdam },
) {
  let [graph, gradient] = [] as unknown as Parameters<NonNullable<PooledTrainerInit['adapt']>>
  const { parameters } = await pool.trainer({
    ...init,
    adapt(...given) {
      ;[graph, gradient] = [init.adapt!(...given), given[1]]
      return graph
    },
  })
  const { run, config } = await pool.open(0, init.stream)
  const adam = createOptimizer(config.optimizer)(pool.layout, graph)
  const schedule = createSchedule(config.schedule)(STEPS)
  const moments = structuredClone(disk.saved?.moments) ?? {
    first: new Float32Array(parameters.length),
    second: new Float32Array(parameters.length),
  }
  let [age, made, scaling] = [disk.saved?.age ?? 0, 0, ALONE]
  /** Visits a range of a moment, bias-corrected, and stores what comes back. */
  const update = (
    name: keyof typeof BETAS,
    offset: number,
    length: number,
    next: (own: number, i: number) => number,
  ) => {
    const [values, bias] = [moments[name].subarray(offset), 1 - BETAS[name] ** age || 1]
    for (let i = 0; i < length; i++) values[i] = bias * next(values[i]! / bias, i)
  }
  const firstDelta = new Float32Array(parameters.length)
  const loop: ExternalTrainer = {
    tensors: tensorsOf(pool),
    plan: { steps: STEPS, skips: true, examples: init.examples },
    gradients: true,
    read: (offset, into) => into.set(parameters.subarray(offset, offset + into.length)),
    write: (offset, given) => parameters.set(given, offset),
    add(offset, delta, scale) {
      for (let i = 0; i < delta.length; i++) parameters[offset + i]! += scale * delta[i]!
    },
    readMoment(name, offset, into) {
      for (let i = 0; i < into.length; i++) into[i] = moments[name][offset + i]! / (1 - BETAS[name] ** age || 1)
    },
    mixMoment: (name, offset, given, share) =>
      update(name, offset, given.length, (own, i) => own + share * (given[i]! - own)),
    addMoment(name, offset, delta) {
      if (name === 'first') firstDelta.set(delta, offset)
      const least = (own: number, i: number): number =>
        name === 'first' ? -Infinity : Math.max(own / 4, firstDelta[offset + i]! ** 2 / 8)
      if (age > 0) update(name, offset, delta.length, (own, i) => Math.max(least(own, i), own + delta[i]!))
    },
    onMoments(steps) {
      for (const name of ['first', 'second'] as const)
        update(name, 0, parameters.length, own => (own * (1 - BETAS[name] ** steps)) / (1 - BETAS[name] ** age || 1))
      age = steps
    },
    recover() {
      for (const values of Object.values(moments)) values.fill(0)
      age = 0
    },
    async onCheckpoint(step, { isReplaced }) {
      disk.saved = structuredClone({ step: isReplaced ? step : made, age, moments })
    },
    scaleSteps(given) {
      scaling = given
    },
    async run({ from, until, averageGradient }, onStep, signal) {
      for (let step = from; step < Math.min(until, STEPS) && !signal.aborted; step++) {
        const began = init.clock.now()
        const loss = await graph.lossAndGradients(run.data.train.next(), { seed: step })
        const stepMs = init.clock.now() - began
        await averageGradient?.(gradient)
        const { norm, scale } = clipping(gradient, config.gradientClip, scaling.norms)
        const learningRate = config.optimizer.learningRate * schedule(step)
        await adam.update(parameters, gradient, [moments.first, moments.second], learningRate, age++, scale)
        made = step + 1
        // A loop without readings is never found like the others, so `sparse` would clip it.
        const readings = [
          { measure: 'rate', of: 'Adam', value: learningRate, ceiling: config.optimizer.learningRate } as const,
        ]
        onStep({ step: made, loss, learningRate, readings, gradientNorm: norm, tokens: config.batch, stepMs })
      }
    },
  }
  return { loop, parameters }
}
