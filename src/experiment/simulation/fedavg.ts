import { createSchedule } from '../../compute/optim/schedule.ts'
import type { TrainerPool } from '../../compute/trainer/trainer-pool.ts'
import { type Random, random } from '../../core/math/random.ts'
import { nextTurn } from '../../core/time/next-turn.ts'
import { addScaled, copyVector } from '../../core/vectors/vector.ts'
import { computeTime } from '../../network/simulation/compute-time.ts'
import { createLinks } from '../../network/simulation/links.ts'
import type { CellSample } from '../cell-record.ts'
import { type CellOutcome, judgeTarget, untrained } from '../cells/outcome.ts'
import type { Scorer } from '../cells/scorer.ts'
import { describeHoldings, partitionOf } from '../cells/site-data.ts'
import { TrainingLosses } from '../cells/training-losses.ts'
import type { FedAvgSettings } from '../specification/fedavg-settings.ts'
import { absoluteLinks } from '../specification/relative-links.ts'
import { FedAvgClient, localBatches } from './fedavg-client.ts'
import { peerNames, type Scenario, type SimulateInit, timeLimitReached } from './scenario.ts'

type FedAvgScenario = Scenario & { fedavg: FedAvgSettings }

/** Draws the sites of an averaging round, without replacement: max(C K, 1) of K. */
export function drawSites(peers: number, share: number, stream: Random): number[] {
  const sites = stream.shuffle(Array.from({ length: peers }, (_, site) => site))
  return sites.slice(0, Math.max(1, Math.round(share * peers)))
}

/**
 * Runs FedAvg (McMahan et al. 2017, arXiv:1602.05629, Algorithm 1) until the round in which the sites together have
 * made the cell's steps. A mesh has no server, so this baseline has the peers' data, engine and optimizers, but not
 * their protocols. The server's model is scored after every round.
 * @throws MurmurError `VALUES_INVALID` if training diverges; the signal's reason
 */
export async function simulateFedAvg(
  { pool, scorer }: { pool: TrainerPool; scorer: Scorer },
  scenario: FedAvgScenario,
  { signal, onProgress, onSample }: SimulateInit,
): Promise<CellOutcome> {
  const { run, peers, seed, fedavg } = scenario
  const budget = run.tokens === undefined ? peers * run.steps! : Math.ceil(run.tokens / pool.tokensPerStep)
  const schedule = createSchedule(run.schedule)(Math.ceil(budget / peers))
  const stream = random(seed).fork('fedavg')
  const costs = new RoundCosts(scenario, pool.layout.length)
  const losses = new TrainingLosses()
  await using client = await FedAvgClient.open(pool)
  const model = client.allocate()
  const next = client.allocate()
  copyVector(model, client.parameters)

  const trainRound = async (round: Random): Promise<void> => {
    const sites = drawSites(peers, fedavg.share, round.fork('sites'))
    const held = await Promise.all(sites.map(async site => (await pool.data(partitionOf(site, run, peers))).examples!))
    const total = held.reduce((sum, { count }) => sum + count, 0)
    const before = costs.steps
    // The sites of a round train side by side, so each of their steps stands for one step of all of them.
    const rateAt = (step: number): number =>
      run.optimizer.learningRate * schedule(Math.floor((before + step * sites.length) / peers))
    next.fill(0)
    for (const [i, site] of sites.entries()) {
      const own = round.fork(site)
      const batches = localBatches(held[i]!, { size: run.batch, epochs: fedavg.epochs }, own.fork('batches'))
      const onLoss = (loss: number): void => losses.add(site, loss)
      const steps = await client.train(model, batches, { rateAt, seed: own.integer(2 ** 31), signal, onLoss })
      addScaled(next, client.parameters, held[i]!.count / total)
      costs.addSite(site, steps)
      onProgress?.(Math.min(1, costs.steps / budget))
      await nextTurn() // The thread can then hear of an interrupt.
    }
    copyVector(model, next)
    costs.endRound()
  }

  const samples: CellSample[] = []
  const data = await describeHoldings(pool, run, peers)
  for (let rounds = 0; ; rounds++) {
    const spent = { tokens: costs.steps * pool.tokensPerStep, time: costs.ms / 1000, bytes: costs.bytes, rounds }
    samples.push(losses.take()({ ...spent, ...(await scoreCommonModel(scorer, model)) }))
    onSample?.(samples.at(-1)!)
    const { status, summary } = judgeTarget({ samples }, scenario)
    const isDone = costs.steps >= budget || (scenario.stopAtTarget && summary.target?.reached)
    if (isDone || spent.time >= scenario.timeLimit) {
      const ending = isDone ? { status } : timeLimitReached(scenario, samples, costs.steps / budget)
      return { ...ending, samples, data, summary: { ...costs.summary(pool.tokensPerStep), ...summary } }
    }
    await trainRound(stream.fork(rounds))
  }
}

/** Scores the server's model, which stands for every site's, because each begins its next round with it. */
async function scoreCommonModel(
  scorer: Scorer,
  model: Float32Array,
): Promise<Omit<CellSample, 'tokens' | 'time' | 'bytes'>> {
  const { loss, metrics } = await scorer.evaluate(() => model)
  return {
    lossMean: loss,
    ...(Object.keys(metrics).length > 0 && { metrics }),
    lossOfPeersMean: loss,
    lossOfWorstPeer: loss,
    consensusDistance: 0,
    relativeConsensusDistance: 0,
  }
}

/**
 * The virtual time and the traffic of FedAvg's rounds. Each drawn site downloads the model as float32, trains, and
 * uploads it, and the round ends with the slowest. The server's own link is never the limit.
 */
class RoundCosts {
  steps = 0
  ms = 0
  bytes = 0
  readonly #modelBytes: number
  readonly #sites: readonly { transferMs: number; nextStepMs(): number }[]
  /** The milliseconds of each site of the current round. */
  #round: number[] = []
  #exchanges = 0
  #computingMs = 0
  #transferMs = 0

  constructor(scenario: Scenario, parameters: number) {
    const ids = peerNames(scenario)
    // These are the streams of a simulated mesh, so that all arms of a seed have the same machines and links.
    const stream = random(scenario.seed).fork('simulation')
    const links = createLinks(absoluteLinks(scenario, parameters), ids, stream.fork('links'))
    const times = computeTime(scenario.compute, stream.fork('compute'), ids)
    this.#modelBytes = 4 * parameters
    this.#sites = ids.map(id => {
      const { up, down } = links.bandwidth(id)
      // The server stands beside the first site.
      const roundTrip = id === ids[0] ? 0 : links.latency(ids[0]!, id) + links.latency(id, ids[0]!)
      return { transferMs: roundTrip + this.#modelBytes / down + this.#modelBytes / up, nextStepMs: times.steps(id) }
    })
  }

  addSite(site: number, steps: number): void {
    const { transferMs, nextStepMs } = this.#sites[site]!
    let computingMs = 0
    for (let step = 0; step < steps; step++) computingMs += nextStepMs()
    this.#round.push(computingMs + transferMs)
    this.#computingMs += computingMs
    this.#transferMs += transferMs
    this.#exchanges += 1
    this.steps += steps
    this.bytes += 2 * this.#modelBytes
  }

  endRound(): void {
    this.ms += this.#round.reduce((most, ms) => Math.max(most, ms))
    this.#round = []
  }

  /** Sums the rounds up. A site that was not drawn counts as waiting for the others. */
  summary(tokensPerStep: number): CellOutcome['summary'] {
    if (this.ms === 0) return untrained
    const upMs = this.ms * this.#sites.length
    const idleShare = Math.max(0, 1 - this.#computingMs / upMs)
    const network = this.#transferMs / upMs
    return {
      ...untrained,
      idleShare,
      waited: { network, sites: Math.max(0, idleShare - network) },
      exchanges: { tried: this.#exchanges, ok: this.#exchanges, failed: {} },
      bytesPerPeerPerStep: this.bytes / this.steps,
      bytesPerToken: this.bytes / (this.steps * tokensPerStep),
    }
  }
}
