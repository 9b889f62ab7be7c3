import { usage } from '../../core/errors.ts'
import type { CellSample, SiteScore } from '../cell-record.ts'
import { type CellOutcome, judgeTarget, withModels } from '../cells/outcome.ts'
import type { Target } from '../score.ts'
import { type Point, valueAt } from '../statistics/series.ts'
import type { IsDown } from './real-churn.ts'
import { eventsOf, readSwarmHistory, withTrainingLosses } from './swarm-history.ts'

export interface ProgramOutcomeInit extends Target {
  /** The event log of each site. */
  logs: readonly string[]
  samples: number
  isDown: IsDown
  /** The bandwidth of the slowest link, in bytes a millisecond. */
  bandwidth?: number
  /** Why the cell ended early, in one line. */
  failure?: string | undefined
  signal: AbortSignal
}

interface SiteHistory {
  /** `tokens` is the site's total so far, with those that a restart has lost. Times in milliseconds since the first site began to train. */
  steps: { ms: number; tokens: number }[]
  /** The site's losses, against the same times as `steps`. */
  losses: Point[]
  metrics: Map<string, Point[]>
  hasDiverged: boolean
  evaluations: Omit<SiteScore, 'site'>[]
  /** The evaluation of the model that the final mean replaced. */
  beforeFinalMean?: Omit<SiteScore, 'site'> | undefined
  /** The hash of the model with which the site ended. */
  model?: string
}

/**
 * The outcome of a user's own script, from the validation losses that its sites reported. Samples are spread evenly over the steps of
 * all sites, and the last one follows the final mean.
 * @throws MurmurError `USAGE` if the script reports no validation loss; `STORAGE_FAILED`
 */
export async function programOutcome(init: ProgramOutcomeInit): Promise<CellOutcome> {
  const { logs, signal } = init
  const history = await readSwarmHistory(logs, 1, signal)
  const sites = await Promise.all(logs.map(log => readSite(log, history.began, signal)))
  const failure =
    init.failure ?? (sites.some(site => site.hasDiverged) ? 'a validation loss was not finite' : undefined)
  const evaluating = sites.filter(({ losses }) => losses.length > 0)
  if (evaluating.length === 0 && !failure)
    throw usage('No site reported a validation loss: pass `evaluate`, a function that returns it, to murmur_mesh.start')
  const steps = history.steps.map(({ ms }) => ms)
  const isUp = (site: SiteHistory, ms: number): boolean => !init.isDown(sites.indexOf(site), history.began + ms)
  const end = Math.max(steps.at(-1) ?? 0, ...evaluating.map(({ losses }) => losses.at(-1)!.x))
  const times = Array.from(
    { length: init.samples },
    (_, i) => steps[Math.floor((i * steps.length) / init.samples) - 1] ?? 0,
  )
  const scored = (evaluating.length > 0 ? [...new Set([...times, end])] : []).map((ms): CellSample => {
    const up = evaluating.filter(site => isUp(site, ms))
    const made = steps.findLastIndex(at => at <= ms) + 1
    const tokens = sum(sites.map(site => site.steps.findLast(step => step.ms <= ms)?.tokens ?? 0))
    return {
      steps: made / sites.length,
      tokens: tokens || made, // a script need not count tokens
      time: ms / 1000,
      bytes: history.bytesUntil(ms),
      ...overSites(
        (up.length > 0 ? up : evaluating).map(site => ({ site: sites.indexOf(site), ...scoresAt(site, ms) })),
      ),
      consensusDistance: Number.NaN,
      relativeConsensusDistance: Number.NaN,
    }
  })
  const samples = withTrainingLosses(scored, history)
  const last = samples.at(-1)
  const own = last?.sites?.map(score => ({ ...score, ...sites[score.site]!.beforeFinalMean }))
  const beforeFinalMean =
    last && own && sites.some(site => site.beforeFinalMean) ? { ...last, ...overSites(own) } : undefined
  const judged = judgeTarget({ samples, beforeFinalMean }, init)
  // A site that left without a result has kept a model of its own. One that churn has left down has none.
  const models = sites.flatMap((site, i) => (isUp(site, Infinity) ? (site.model ?? i) : []))
  const bytes = history.bytesUntil(Infinity)
  return {
    ...(failure ? { status: 'failed', reason: failure } : { status: judged.status }),
    samples,
    ...(beforeFinalMean && { beforeFinalMean }),
    ...(!failure && withModels(new Set(models).size)),
    summary: {
      ...history.ledger.summary(history.upMs, bytes, init.bandwidth),
      ...(sites.every(site => !site.steps.at(-1)?.tokens) && { countsSteps: true }),
      bytesPerToken: bytes / (samples.at(-1)?.tokens || 1),
      ...judged.summary,
    },
  }
}

async function readSite(log: string, began: number, signal: AbortSignal): Promise<SiteHistory> {
  const site: SiteHistory = { steps: [], losses: [], metrics: new Map(), hasDiverged: false, evaluations: [] }
  let counted = 0
  for await (const event of eventsOf(log, signal)) {
    const ms = Math.max(0, event.time - began)
    if (event.type === 'step') {
      site.steps.push({ ms, tokens: (site.steps.at(-1)?.tokens ?? 0) + Math.max(0, event.tokens - counted) })
      counted = event.tokens
    }
    if (event.type === 'evaluation') {
      site.evaluations.push({ loss: event.loss, metrics: event.metrics })
      site.losses.push({ x: ms, y: event.loss })
      for (const [name, y] of Object.entries(event.metrics)) {
        if (!site.metrics.has(name)) site.metrics.set(name, [])
        site.metrics.get(name)!.push({ x: ms, y })
      }
    }
    if (event.type === 'final-mean')
      site.beforeFinalMean = site.evaluations.findLast(({ loss }) => loss === event.before)
    if (event.type === 'result') site.model = event.model
    if (event.type === 'warning' && event.reason === 'evaluation-failed') site.hasDiverged = true
  }
  return site
}

/** Returns the value nearest to a time, because sites evaluate at different times. */
function nearest(series: readonly Point[], ms: number): number {
  return valueAt(series, Math.min(Math.max(ms, series[0]!.x), series.at(-1)!.x)) ?? Number.NaN
}

function scoresAt({ losses, metrics }: SiteHistory, ms: number): Omit<SiteScore, 'site'> {
  const values = Array.from(metrics, ([name, series]) => [name, nearest(series, ms)])
  return { loss: nearest(losses, ms), ...(values.length > 0 && { metrics: Object.fromEntries(values) }) }
}

/** Combines the sites' scores. Each metric is the mean over the sites that report it. */
function overSites(sites: SiteScore[]) {
  const losses = sites.map(({ loss }) => loss)
  const byName = Map.groupBy(
    sites.flatMap(({ metrics = {} }) => Object.entries(metrics)),
    ([name]) => name,
  )
  const means = Array.from(byName, ([name, all]) => [name, sum(all.map(([, value]) => value)) / all.length] as const)
  return {
    lossMean: sum(losses) / losses.length,
    lossOfPeersMean: sum(losses) / losses.length,
    lossOfWorstPeer: Math.max(...losses),
    ...(means.length > 0 && { metrics: Object.fromEntries(means) }),
    sites,
  }
}

/** Unlike d3's, this sum is NaN if a value is, so that a site that diverged shows in the mean. */
const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0)
