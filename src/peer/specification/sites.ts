import * as z from 'zod'
import { keyDocumentation } from '../../core/settings/setting.ts'
import { runFeatures } from './run-features.ts'

export const epochCount = () => z.union([z.literal('auto'), z.number().gt(0).max(10_000)])

export const siteSettings = z.strictObject({
  pace: z.enum(['auto', 'together', 'free']).default('auto').register(keyDocumentation, {
    description: 'Whether sites stay in step until the end; `auto`: if the run allows it.',
  }),
  weights: z.enum(['equal', 'examples']).default('equal').register(keyDocumentation, {
    description: 'How sites are weighted in the average.',
  }),
  epochs: epochCount().optional().register(keyDocumentation, {
    description: 'Filled in from `epochs`: `steps` grows until the largest site makes this many.',
    unit: 'epochs',
  }),
})

type Run = Parameters<typeof runFeatures>[0] & {
  sites?: z.output<typeof siteSettings> | undefined
  heartbeat: { scope?: string | undefined }
}

/** A run with a deadline has no number of steps. Its schedule and privacy budget are laid out for this many. */
export const STEPS_OF_TIME = 1000

/** What keeps a run's sites from training together, if anything. */
export function obstacleToPacing(run: Run): string | undefined {
  const { stages, slices, experts, copies } = runFeatures(run)
  if (stages || slices || experts || copies) return 'a model in stages, slices or experts'
  if (run.averaging.algorithm === 'none') return 'a run without averaging'
  return run.heartbeat.scope === 'neighbours' ? '`heartbeat.scope: neighbours`' : undefined
}

/** Whether every site counts until the end: docs/sites.md. */
export const trainsTogether = (run: Run): boolean =>
  run.sites !== undefined && run.sites.pace !== 'free' && obstacleToPacing(run) === undefined

/** Whether no site can stand in for another. Also true of fine-tuning runs that are not paced. */
export const hasDistinctSites = (run: Run): boolean =>
  obstacleToPacing(run) === undefined && (trainsTogether(run) || ['adapter', 'external'].includes(run.model.kind))

/** Whether the metric `accuracy` counts single tokens, and not answers or images. */
export const predictsTokens = ({ model, data }: { model: { kind: string }; data: { kind: string } }): boolean =>
  data.kind === 'text' && model.kind !== 'external'
