import * as z from 'zod'
import { keyDocumentation } from '../../core/settings/setting.ts'

/** Settings of how a model learns from a teacher. */
export const distillationSettings = {
  share: z.number().gt(0).max(1).default(1).register(keyDocumentation, {
    description: 'Weight of the distillation loss; the rest goes to the ordinary next-token loss.',
    source: 'Hinton et al. 2015, arXiv:1503.02531; 1 as in Sreenivas et al. 2024, arXiv:2408.11796',
  }),
}

const distillation = z.strictObject(distillationSettings)

export type DistillationSettings = z.output<typeof distillation>
