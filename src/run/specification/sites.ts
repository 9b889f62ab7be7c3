import * as z from 'zod'
import { traitsOf } from '../../core/combinations/algorithms.ts'
import { count, keyDocumentation } from '../../core/settings/setting.ts'
import { runFeatures } from './run-features.ts'

export const epochCount = () => z.union([z.literal('auto'), z.number().gt(0).max(10_000)])

export const DEFAULT_TOLERANCE = 10

export const siteSettings = z.strictObject({
  pace: z.enum(['auto', 'together', 'free']).default('auto').register(keyDocumentation, {
    description: 'Whether sites stay in step until the end; `auto`: if the run allows it.',
  }),
  weights: z.enum(['equal', 'examples']).default('equal').register(keyDocumentation, {
    description: 'How sites are weighted in the average.',
  }),
  tolerance: z
    .number()
    .min(2)
    .optional()
    .register(keyDocumentation, {
      description: `A site whose training differs from most sites' by this factor is left out; ${DEFAULT_TOLERANCE} if unset.`,
    }),
  epochs: epochCount().optional().register(keyDocumentation, {
    description: 'Filled in from `epochs`: `steps` grows until the largest site makes this many.',
    unit: 'epochs',
  }),
  leastSteps: count(2000).optional().register(keyDocumentation, {
    description: 'The fewest steps of `epochs: auto`; 100 if unset. Filled in where a fine-tuning run is shorter.',
    unit: 'local steps',
  }),
})

type Run = Parameters<typeof runFeatures>[0] & {
  sites?: z.output<typeof siteSettings> | undefined
  heartbeat: { scope?: string | undefined }
}

/**
 * The number of steps for which a run with a deadline, which has none of its own, lays out its schedule and privacy
 * budget.
 */
export const STEPS_OF_TIME = 1000

/** Names what prevents a run's sites from training together, if anything. */
export function obstacleToPacing(run: Run): string | undefined {
  if (traitsOf(run.averaging).ending === 'alone') return 'a run without averaging'
  return run.heartbeat.scope === 'neighbours' ? '`heartbeat.scope: neighbours`' : undefined
}

/** Names what prevents a run's sites from training one model that each of them holds whole, if anything. */
export function obstacleToWholeModel(run: Run): string | undefined {
  const { stages, slices, experts, copies } = runFeatures(run)
  return stages || slices || experts || copies ? 'a model in stages, slices or experts' : obstacleToPacing(run)
}

/** Whether the sites stay in step, so that every one counts until the end: docs/guides/sites.md. */
export const trainsTogether = (run: Run): boolean =>
  run.sites !== undefined && run.sites.pace !== 'free' && obstacleToPacing(run) === undefined

/** Whether each site brings data of its own to one model, so that the run needs a second site and misses a lost one. */
export const poolsOwnData = (run: Run): boolean => run.sites !== undefined && obstacleToPacing(run) === undefined

/** How a site's speed is tied to the others'. It is resolved once, when the site's trainer is known. */
export interface Pace {
  /** `free`: at its own speed. `paced`: it waits for sites that are behind. `deadline`: all end at one moment. */
  mode: 'free' | 'paced' | 'deadline'
  /**
   * What other sites are to it. `replaceable`: they divide one corpus. `distinct`: they have their own data, so one that is missing
   * is named. `needed`: they are also weighed, and awaited at the end.
   */
  sites: 'replaceable' | 'distinct' | 'needed'
  /** Set at the host of a later stage or slice, which has no data. Its steps follow the sites' calls, and it stays until they finish. */
  servesSites?: true
}

/** Returns the pace of a peer without data in a run whose other peers have this one. */
export const servingPace = ({ sites }: Pace): Pace => ({
  mode: 'free',
  sites: 'replaceable',
  ...(sites !== 'replaceable' && { servesSites: true }),
})

/** Whether the run's peers with data each have their own. */
export const hasSites = (pace: Pace): boolean => pace.sites !== 'replaceable' || pace.servesSites === true

/**
 * Returns the pace of a site with data in this run.
 * @param hasSteps whether this site knows its number of steps, which a user's loop need not say
 */
export function paceOf(run: Run & { time?: number | undefined; tokens?: number | undefined }, hasSteps: boolean): Pace {
  const isTogether = trainsTogether(run)
  if (isTogether && (run.time ?? run.tokens) !== undefined) return { mode: 'deadline', sites: 'needed' }
  if (isTogether && hasSteps) return { mode: 'paced', sites: 'needed' }
  const hasOwnData = isTogether || (!obstacleToPacing(run) && ['adapter', 'external'].includes(run.model.kind))
  return { mode: run.time === undefined ? 'free' : 'deadline', sites: hasOwnData ? 'distinct' : 'replaceable' }
}

/** Whether the metric `accuracy` counts single tokens, and not answers or images. */
export const predictsTokens = ({ model, data }: { model: { kind: string }; data: { kind: string } }): boolean =>
  data.kind === 'text' && model.kind !== 'external'
