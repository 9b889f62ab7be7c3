import { join } from 'node:path'
import { least, sum } from 'd3-array'
import { TrainerPool } from '../../compute/trainer/trainer-pool.ts'
import { traitsOf } from '../../core/combinations/algorithms.ts'
import { systemClock } from '../../core/time/clock.ts'
import { measuringConfig } from '../../peer/starting/setup/measuring-config.ts'
import { listCheckpoints, readCheckpoint } from '../../run/checkpoint/checkpoint.ts'
import { runPaths } from '../../run/checkpoint/run-directory.ts'
import { runTokenizer } from '../../run/model/run-tokenizer.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import type { CellSample } from '../cell-record.ts'
import { roundsAfter } from '../cells/averaging-rounds.ts'
import { type CellOutcome, judgeTarget, withModels } from '../cells/outcome.ts'
import { openScorer, type Scorer, type ScorerInit } from '../cells/scorer.ts'
import { describeHoldings } from '../cells/site-data.ts'
import type { Target } from '../score.ts'
import { atAllSites, type PeerSample, sampleSwarm } from '../simulation/sample-swarm.ts'
import type { IsDown } from './real-churn.ts'
import { readSwarmHistory, type SwarmHistory, withTrainingLosses } from './swarm-history.ts'

export interface RealOutcomeInit extends Target, ScorerInit {
  specification: RunSpecification
  /** The most samples to take, after the one of the initial parameters. */
  samples: number
  isDown: IsDown
  /** Run directories of the peers. */
  directories: readonly string[]
  /** Why the run ended before its steps were done, in one line. */
  failure?: string
  signal: AbortSignal
}

/**
 * The outcome of a real run, from the checkpoints and event logs of its peers. The first sample is of the initial parameters.
 * Every other sample takes the checkpoints nearest to one moment, of the peers that were up then. Its time is when the swarm had
 * made as many steps as their peers had behind them.
 * @throws MurmurError `CHECKPOINT_INVALID`, `STORAGE_FAILED`; errors of opening data and model; the signal's reason
 */
export async function realOutcome(init: RealOutcomeInit): Promise<CellOutcome> {
  const { specification, directories, failure, signal } = init
  const tokenizer = await runTokenizer(runPaths(directories[0]!), specification)
  const config = await measuringConfig({ specification, partition: 0, tokenizer }, { compute: { threads: 1 } })
  const pool = await TrainerPool.open(config)
  try {
    const scorer = await openScorer(pool, init)
    const paths = directories.map(runPaths)
    const history = await readSwarmHistory(
      paths.map(({ events }) => events),
      pool.tokensPerStep,
      signal,
    )
    const moments = await alignedCheckpoints(
      paths.map(({ checkpoints }) => checkpoints),
      history,
      init,
    )
    const samples: CellSample[] =
      history.steps.length > 0 ? [atAllSites(await initialSample(pool, scorer), paths.length)] : []
    const data = await describeHoldings(pool, specification, paths.length)
    const weights = specification.sites?.weights === 'examples' ? data?.sites.map(site => site.examples) : undefined
    for (const moment of moments) {
      signal.throwIfAborted()
      const sample = await sampleOf(moment, { pool, scorer }, history, weights)
      if (sample.tokens > (samples.at(-1)?.tokens ?? 0)) samples.push(sample)
    }
    const { ledger, upMs } = history
    const counted = withTrainingLosses(samples, history).map(sample => ({
      ...sample,
      ...roundsAfter(specification, sample.tokens / pool.tokensPerStep / paths.length),
    }))
    const judged = judgeTarget({ samples: counted }, init)
    const nothing = failure === undefined && samples.length < 2 ? 'no peer kept a checkpoint' : failure
    return {
      ...(nothing === undefined ? { status: judged.status } : { status: 'failed', reason: nothing }),
      samples: counted,
      scored: scorer.scored,
      data,
      ...withModels(traitsOf(specification.averaging).ending === 'alone' ? paths.length : 1),
      summary: {
        ...ledger.summary(upMs, history.bytesUntil(Infinity)),
        ...judged.summary,
      },
    }
  } finally {
    await pool.close()
  }
}

/** The checkpoints of the peers that were up at one moment, and the steps that all peers had made. */
interface Moment {
  checkpoints: readonly { site: number; path: string }[]
  steps: number
}

/** Finds moments that are spread evenly over the swarm's steps. Peers of unequal speeds reach a step at different times. */
async function alignedCheckpoints(
  folders: readonly string[],
  { steps, began }: SwarmHistory,
  { samples, isDown }: Pick<RealOutcomeInit, 'samples' | 'isDown'>,
): Promise<Moment[]> {
  const sites = await Promise.all(
    folders.map(async (folder, site) => {
      const own = steps.filter(step => step.site === site)
      const checkpoints = (await listCheckpoints(folder)).map(({ name, step }) => {
        const made = own.findLastIndex(each => each.step <= step) + 1
        return { site, path: join(folder, name), made, ms: own[made - 1]?.ms ?? 0 }
      })
      return { own, checkpoints }
    }),
  )
  return Array.from({ length: Math.min(samples, steps.length) }).flatMap((_, i, { length }) => {
    const { ms } = steps[Math.ceil(((i + 1) * steps.length) / length) - 1]!
    const nearest = sites.map(({ checkpoints }, site) =>
      isDown(site, began + ms) ? undefined : least(checkpoints, each => Math.abs(each.ms - ms)),
    )
    const checkpoints = nearest.filter(found => found !== undefined)
    const made = sum(sites, ({ own }, site) => nearest[site]?.made ?? own.filter(step => step.ms <= ms).length)
    return checkpoints.length > 0 ? { checkpoints, steps: made } : []
  })
}

async function initialSample(pool: TrainerPool, scorer: Scorer): Promise<CellSample> {
  const { parameters } = await pool.trainer({ partition: 0, stream: 'initial', clock: systemClock })
  return { tokens: 0, time: 0, bytes: 0, ...(await sampleSwarm(scorer, [{ parameters }])) }
}

async function sampleOf(
  { checkpoints, steps }: Moment,
  { pool, scorer }: { pool: TrainerPool; scorer: Scorer },
  history: SwarmHistory,
  weights: readonly (number | undefined)[] = [],
): Promise<CellSample> {
  const peers: PeerSample[] = []
  for (const { site, path } of checkpoints)
    peers.push({ site, parameters: (await readCheckpoint(path)).state.parameters, weight: weights[site] })
  const ms = history.steps[steps - 1]?.ms ?? 0
  return {
    tokens: steps * pool.tokensPerStep,
    time: ms / 1000,
    bytes: history.bytesUntil(ms),
    ...(await sampleSwarm(scorer, peers, true)),
  }
}
