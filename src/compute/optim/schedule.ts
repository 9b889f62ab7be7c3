import * as z from 'zod'
import { configurable, oneOf } from '../../core/settings/configurable.ts'
import { keyDocumentation, settings } from '../../core/settings/setting.ts'

/** Maps the number of finished local steps to a factor of the peak learning rate, in [0, 1]. */
type Schedule = (step: number) => number

/** @param steps the total number of local steps */
type ScheduleFactory = (steps: number) => Schedule

const warmup = (standard: number) =>
  z.int().min(0).max(1_000_000_000).default(standard).register(keyDocumentation, {
    description: 'Steps over which the learning rate rises linearly to its peak.',
    unit: 'local steps',
  })

const final = (standard: number) =>
  z.number().min(0).max(1).default(standard).register(keyDocumentation, {
    description: 'Learning rate at the last step.',
    unit: 'fraction of the peak',
  })

/**
 * Makes a schedule that decays from the peak at the first step after the warm-up to `final` at the last step, and then
 * stays there.
 * @param shape falls from 1 to 0 as the progress goes from 0 to 1
 */
const decay =
  (shape: (progress: number) => number) =>
  ({ warmup, final }: { warmup: number; final: number }): ScheduleFactory =>
  steps => {
    const span = Math.max(1, steps - 1 - warmup)
    return step =>
      step < warmup ? rise(warmup, step) : final + (1 - final) * shape(Math.min(1, (step - warmup) / span))
  }

const linear = configurable(
  settings(
    { description: 'Linear decay from the peak to `final`.', source: 'Defazio et al. 2023, arXiv:2310.07831' },
    { warmup: warmup(50), final: final(0.02) },
  ),
  decay(progress => 1 - progress),
)

const cosine = configurable(
  settings(
    {
      description: 'Cosine decay from the peak to `final`.',
      source: 'Loshchilov & Hutter 2017, arXiv:1608.03983',
    },
    { warmup: warmup(50), final: final(0.1) },
  ),
  decay(progress => 0.5 * (1 + Math.cos(Math.PI * progress))),
)

const constant = configurable(
  settings({ description: 'Constant after the warm-up.' }, { warmup: warmup(0) }),
  ({ warmup }): ScheduleFactory =>
    () =>
    step =>
      rise(warmup, step),
)

const stepwise = configurable(
  settings(
    { description: 'Constant between sudden drops.', source: 'He et al. 2016, arXiv:1512.03385' },
    {
      warmup: warmup(0),
      at: z.array(z.number().gt(0).lt(1)).min(1).max(100).default([0.5, 0.75]).register(keyDocumentation, {
        description: 'When the learning rate drops.',
        unit: 'fractions of the run',
      }),
      factor: z.number().gt(0).max(1).default(0.1).register(keyDocumentation, {
        description: 'What each drop multiplies the learning rate by.',
      }),
    },
  ),
  ({ warmup, at, factor }): ScheduleFactory =>
    steps =>
    step =>
      rise(warmup, step) * factor ** at.filter(share => step / steps >= share).length,
)

const rise = (warmup: number, step: number): number => Math.min(1, (step + 1) / (warmup + 1))

/** Every schedule, by its name in run.yaml. */
export const createSchedule = oneOf('kind', { linear, cosine, constant, step: stepwise }, 'linear')

export type ScheduleConfig = z.output<typeof createSchedule.settings>
