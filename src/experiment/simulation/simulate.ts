import { mkdtempDisposable } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expertsOf, mixtureOf } from '../../compute/models/registry.ts'
import { ShardTrainers } from '../../compute/trainer/shard-trainers.ts'
import type { TrainerPool } from '../../compute/trainer/trainer-pool.ts'
import { traitsOf } from '../../core/combinations/algorithms.ts'
import { type Random, random } from '../../core/math/random.ts'
import { expertName } from '../../core/model/shard-layout.ts'
import { VirtualTime } from '../../core/time/virtual-time.ts'
import type { AveragerFactory } from '../../exchange/averager.ts'
import { churnSchedule } from '../../network/simulation/churn.ts'
import { computeTime } from '../../network/simulation/compute-time.ts'
import { DisturbedLinks } from '../../network/simulation/disturbed-links.ts'
import { createLinks } from '../../network/simulation/links.ts'
import { type SimulatedNetwork, simulatedNetwork } from '../../network/simulation/simulated-network.ts'
import { openRule } from '../../peer/starting/setup/open-rule.ts'
import { divisionOf } from '../../run/specification/division.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { attacks } from '../attacks/attacks.ts'
import { type Disguise, disguise } from '../attacks/disguise.ts'
import type { CellRecord, CellSample, Currency } from '../cell-record.ts'
import { roundsAfter } from '../cells/averaging-rounds.ts'
import { CellTotals, slowestLink } from '../cells/cell-totals.ts'
import { type CellOutcome, judgeTarget, withModels } from '../cells/outcome.ts'
import { openScorer, type Scorer } from '../cells/scorer.ts'
import { describeHoldings, partitionOf } from '../cells/site-data.ts'
import { TrainingLosses } from '../cells/training-losses.ts'
import { faultSchedule } from '../faults/fault-schedule.ts'
import { absoluteLinks } from '../specification/relative-links.ts'
import { usesDrawnDigits, writeDrawnDigits } from './drawn-digits.ts'
import { simulateFedAvg } from './fedavg.ts'
import { openPool } from './open-pool.ts'
import { atAllSites, type PeerSample, sampleSwarm } from './sample-swarm.ts'
import { peerNames, type Scenario, type SimulateInit, timeLimitReached } from './scenario.ts'
import { VirtualFaults } from './virtual-faults.ts'
import { VirtualPeer } from './virtual-peer.ts'

/** The steps given to each peer when the budget is the whole swarm's, so that no peer ends by itself. */
const STEPS_WITHOUT_END = 1_000_000_000

/**
 * Trains a swarm in virtual time until all peers together have seen the run's tokens. The same scenario gives the same
 * outcome, on one kind of processor to the bit.
 * @throws MurmurError if the data or the model cannot be opened; the signal's reason
 */
export async function simulate(scenario: Scenario, init: SimulateInit = {}): Promise<CellOutcome> {
  const { run, seed } = scenario
  const specification = { ...run, seed }
  const averager = await openRule(run, scenario.rule)
  await using folder = usesDrawnDigits(run) ? await mkdtempDisposable(join(tmpdir(), 'murmur-digits-')) : undefined
  const pool = await openPool(specification, { ...scenario, data: folder && (await writeDrawnDigits(folder.path)) })
  try {
    const scorer = await openScorer(pool, scenario, init.testSets)
    const outcome = scenario.fedavg
      ? await simulateFedAvg({ pool, scorer }, { ...scenario, fedavg: scenario.fedavg }, init)
      : await new Simulation({ pool, scorer, averager }, scenario, init).run()
    return { ...outcome, scored: scorer.scored }
  } finally {
    await pool.close()
  }
}

/**
 * Returns the experts that a peer trains at first, where peers hold all experts and share out which to train. Together
 * they train each one.
 */
function trainedBy(index: number, peers: number, { model }: RunSpecification): string[] | undefined {
  const { experts = 0, copyEvery = 0 } = mixtureOf(model) ?? {}
  if (copyEvery === 0) return undefined
  const groups = Math.min(peers, experts)
  const names = Array.from({ length: experts }, (_, expert) => expertName(expert))
  return names.filter((_, expert) => expert % groups === index % groups)
}

interface SimulationComponents {
  pool: TrainerPool
  scorer: Scorer
  averager: AveragerFactory | undefined
}

class Simulation {
  readonly #pool: TrainerPool
  readonly #scorer: Scorer
  /** The trainers of stages or slices, if the model is split. */
  readonly #parts: ShardTrainers | undefined
  readonly #scenario: Scenario
  readonly #init: SimulateInit
  readonly #time = new VirtualTime()
  readonly #random: Random
  readonly #bandwidth: number
  readonly #links: DisturbedLinks
  readonly #network: SimulatedNetwork
  readonly #ledger: CellTotals
  readonly #peers: readonly VirtualPeer[]
  readonly #honest: readonly VirtualPeer[]
  readonly #samples: CellSample[] = []
  readonly #losses = new TrainingLosses()
  readonly #budget: number
  /** The number of honest peers that train on data of their own. */
  readonly #withText: number
  readonly #endThemselves: boolean
  /** Whether the last sample is of the models that the peers leave with, after lingering and the final mean. */
  readonly #runsToEnd: boolean
  readonly #over = Promise.withResolvers<Pick<CellRecord, 'status' | 'reason'>>()
  /** The virtual time in milliseconds at which each running honest peer last started. */
  readonly #upSince = new Map<string, number>()
  #upMs = 0
  /** The virtual time in milliseconds at which the first peer began to train. */
  #started: number | undefined
  #sampling = false
  #data: CellOutcome['data']
  #beforeFinalMean: CellSample | undefined
  /** The totals at the moment when the cell had spent its budget, or else when it ended. Nothing counts afterwards. */
  #totals: ReturnType<CellTotals['summary']> | undefined

  constructor({ pool, scorer, averager }: SimulationComponents, scenario: Scenario, init: SimulateInit) {
    const { run, seed, attack, ownSteps = false } = scenario
    const honest = scenario.peers - (attack?.attackers ?? 0)
    const { steps: share = 0, tokens } = run
    this.#runsToEnd = (run.sites ?? run.time) !== undefined
    const endThemselves = ownSteps || tokens !== undefined || this.#runsToEnd
    const division = divisionOf(run)
    this.#parts = division && new ShardTrainers(pool, division)
    const withText = Math.ceil(honest / (division?.count ?? 1))
    this.#pool = pool
    this.#scorer = scorer
    this.#withText = withText
    this.#scenario = scenario
    this.#init = init
    this.#random = random(seed).fork('simulation')
    this.#ledger = new CellTotals(pool.tokensPerStep)
    this.#budget = tokens ?? withText * share * pool.tokensPerStep
    this.#endThemselves = endThemselves
    const ids = peerNames(scenario)
    const isDisturbed = scenario.churn !== undefined || scenario.faults !== undefined
    const linksInit = absoluteLinks(scenario, pool.layout.length)
    const links = new DisturbedLinks(this.#time, createLinks(linksInit, ids, this.#random.fork('links')))
    this.#links = links
    this.#bandwidth = slowestLink(links, ids)
    this.#network = simulatedNetwork({ time: this.#time, random: this.#random.fork('network'), links })
    const times = computeTime(scenario.compute, this.#random.fork('compute'), ids)
    const specification = { ...run, seed, ...(!endThemselves && { steps: STEPS_WITHOUT_END }) }
    this.#peers = ids.map(
      (id, i) =>
        new VirtualPeer(
          { time: this.#time, network: this.#network, pool, parts: this.#parts, random: this.#random.fork('peers') },
          {
            id,
            specification,
            averager,
            partition: partitionOf(i, run, ids.length),
            expert: i % (expertsOf(run.model) ?? 1),
            part: i % (division?.count ?? 1),
            trains: trainedBy(i, ids.length, run),
            region: `${links.region(id)}`,
            quorum: ids.length,
            steps: life => {
              const next = times.steps(id, life)
              return () => next() + links.pausedFor(id)
            },
            // The schedule follows the swarm's tokens, however fast this peer is. Rounding up gives peers in lockstep
            // the same position.
            ...(!endThemselves && { position: () => Math.ceil(this.#ledger.steps / withText) }),
            keepsCheckpoints: isDisturbed,
            disguise: i < honest ? undefined : this.#disguise(),
            onEvent: event => {
              if (i >= honest || this.#totals) return
              this.#ledger.record(event, this.#peers[i]!.hasText, id)
              if (event.type === 'step' && this.#peers[i]!.hasText) this.#losses.add(i, event.loss)
              if (event.type === 'step') this.#onStep()
              // A cell without any averaging would look as if averaging did not help.
              else if (event.type === 'warning' && event.reason === 'topology-impossible' && !isDisturbed)
                this.#over.resolve({ status: 'failed', reason: event.message })
              else if (event.type === 'state' && event.state === 'training') this.#onTraining()
            },
            onEnd: error => {
              if (i < honest) this.#onEnd(id, error)
            },
          },
        ),
    )
    this.#honest = this.#peers.slice(0, honest)
  }

  #disguise(): Disguise | undefined {
    const { attack } = this.#scenario
    const knowledge = {
      honest: () => this.#honest.flatMap(({ sample }) => sample?.parameters ?? []),
      progress: () => this.#done(),
      random: this.#random.fork('attack'),
    }
    return attack && disguise(attacks[attack.kind](knowledge), knowledge)
  }

  async run(): Promise<CellOutcome> {
    const { timeLimit, run, peers } = this.#scenario
    this.#data = await describeHoldings(this.#pool, run, peers)
    this.#time.schedule(timeLimit * 1000, () => this.#giveUp())
    this.#planChurn()
    const main = (async () => {
      await null // only work that begins inside `time.run` can hold virtual time up
      await this.#sample()
      for (const peer of this.#peers) await this.#start(peer)
      return await this.#over.promise
    })()
    const outcome = await this.#time.run(main, { signal: this.#init.signal })
    for (const peer of this.#peers) peer.discard()
    return {
      ...outcome,
      samples: this.#samples,
      ...(this.#beforeFinalMean && { beforeFinalMean: this.#beforeFinalMean }),
      ...withModels(this.#countModels()),
      data: this.#data,
      summary: this.#summary(),
    }
  }

  /**
   * Counts the different models that the run ends with. If the cell ends before its peers do, the averaged model stands
   * for their final mean, unless they would take none.
   */
  #countModels(): number {
    if (traitsOf(this.#scenario.run.averaging).ending === 'alone')
      return this.#honest.filter(peer => peer.hasText).length
    return this.#runsToEnd ? new Set(this.#honest.flatMap(({ model }) => model ?? [])).size : 1
  }

  #planChurn(): void {
    const { churn, timeLimit } = this.#scenario
    if (!churn) return
    const ids = this.#peers.map(({ id }) => id)
    for (const { at, peer: id, change } of churnSchedule(churn, ids, timeLimit * 1000, this.#random.fork('churn'))) {
      const peer = this.#peers.find(candidate => candidate.id === id)!
      this.#time.schedule(at, () => {
        if (change === 'kill') this.#kill(peer)
        else void this.#start(peer).catch(error => this.#over.reject(error))
      })
    }
  }

  /** Notes when the first peer begins to train, and schedules the faults from then on. */
  #onTraining(): void {
    if (this.#started !== undefined) return
    this.#started = this.#time.now()
    const { faults, peers, timeLimit } = this.#scenario
    if (!faults) return
    const disturbing = new VirtualFaults({
      time: this.#time,
      network: this.#network,
      links: this.#links,
      peers: this.#peers,
      kill: peer => this.#kill(peer),
      start: (peer, introducer) => void this.#start(peer, introducer?.id).catch(error => this.#over.reject(error)),
    })
    const { every, until = timeLimit } = faults
    const schedule = { peers, every: 1000 * every, until: 1000 * until }
    disturbing.plan(faultSchedule(schedule, this.#random.fork('faults')))
  }

  /** Starts a peer unless it is up. Churn and faults both start peers, and the other may have been quicker. */
  async #start(peer: VirtualPeer, introducer?: string): Promise<void> {
    if (peer.isUp) return
    if (this.#honest.includes(peer)) this.#upSince.set(peer.id, this.#time.now())
    await this.#time.busy(peer.start(introducer))
  }

  #kill(peer: VirtualPeer): void {
    if (!peer.isUp) return
    peer.kill()
    this.#wentDown(peer.id)
  }

  #wentDown(id: string): void {
    this.#upMs += this.#time.now() - (this.#upSince.get(id) ?? this.#time.now())
    this.#upSince.delete(id)
  }

  #onEnd(id: string, error: unknown): void {
    this.#wentDown(id)
    if (this.#runsToEnd && error === undefined && this.#honest.every(({ last }) => last))
      this.#sampleEnd().then(() => this.#over.resolve(this.#finished()), this.#over.reject)
    if (this.#endThemselves && error === undefined) return
    const what = error instanceof Error ? error.message : 'it ended before the run'
    this.#over.resolve({ status: 'failed', reason: `${id}: ${what}` })
  }

  #onStep(): void {
    const { samples } = this.#scenario
    this.#init.onProgress?.(Math.min(1, this.#done()))
    if (this.#sampling || this.#done() < this.#samples.length / samples) return
    if (this.#runsToEnd && this.#samples.length >= samples) return
    this.#sampling = true
    this.#sample().then(
      () => {
        this.#sampling = false
        if (this.#isDone()) this.#over.resolve(this.#finished())
        // The budget was spent while the sample waited for an averaging round.
        else if (!this.#runsToEnd && this.#done() >= 1) this.#onStep()
      },
      error => this.#over.reject(error),
    )
  }

  #isDone(): boolean {
    if (this.#scenario.stopAtTarget && this.#judge().summary.target?.reached) return true
    return !this.#runsToEnd && this.#totals !== undefined
  }

  #done(): number {
    const { time } = this.#scenario.run
    if (time === undefined) return this.#ledger.tokens / this.#budget
    return (this.#time.now() - (this.#started ?? this.#time.now())) / (1000 * time)
  }

  #add(sample: CellSample): void {
    this.#samples.push(sample)
    this.#init.onSample?.(sample)
  }

  async #sample(): Promise<void> {
    const spent = this.#spent()
    const withLosses = this.#losses.take()
    const isLast = this.#done() >= 1
    const endsCell = isLast && !this.#runsToEnd
    if (endsCell) this.#closeTotals()
    // Some sites still wait for the averaging round of their step, without which their models would look worse than they are.
    const settles = endsCell || traitsOf(this.#scenario.run.averaging).synchronous
    const live = settles
      ? await Promise.all(this.#honest.map(peer => peer.settled()))
      : this.#honest.map(peer => peer.sample)
    const models = live.map((model, i) => model ?? (this.#runsToEnd ? this.#honest[i]!.last : undefined))
    this.#add(withLosses({ ...spent, ...(await this.#score(models, isLast)) }))
  }

  async #sampleEnd(): Promise<void> {
    const spent = this.#spent()
    const withLosses = this.#losses.take()
    const measure = async (modelOf: (peer: VirtualPeer) => PeerSample | undefined): Promise<CellSample> =>
      withLosses({ ...spent, ...(await this.#score(this.#honest.map(modelOf), true)) })
    if (this.#honest.some(peer => peer.beforeFinalMean))
      this.#beforeFinalMean = await measure(peer => peer.beforeFinalMean ?? peer.last)
    this.#add(await measure(({ sample, last }) => sample ?? last))
  }

  #spent(): Pick<CellSample, Currency | 'rounds'> {
    return {
      tokens: this.#ledger.tokens,
      time: this.#time.now() / 1000,
      bytes: this.#bytesSent(),
      ...roundsAfter(this.#scenario.run, this.#ledger.steps / this.#withText),
    }
  }

  /** Scores the honest peers' models in no virtual time. @param models by site, and undefined for one that is down */
  async #score(models: readonly (PeerSample | undefined)[], isLast: boolean): ReturnType<typeof sampleSwarm> {
    const isWeighted = this.#scenario.run.sites?.weights === 'examples'
    const live = await this.#completed(
      models.flatMap((model, site) =>
        model ? { ...model, site, weight: isWeighted ? this.#data?.sites[site]?.examples : 1 } : [],
      ),
    )
    const peers = live.length > 0 ? live : await this.#initialPeers()
    const measured = await this.#time.busy(sampleSwarm(this.#scorer, peers, isLast || this.#scenario.scoresAllSites))
    return live.length > 0 ? measured : atAllSites(measured, this.#honest.length)
  }

  /** Completes each peer's stage or slice to a whole model, if the model is split. */
  async #completed(peers: readonly PeerSample[]): Promise<readonly PeerSample[]> {
    if (!this.#parts) return peers
    const whole = await this.#parts.complete(peers.map(({ part = 0, parameters }) => ({ part, parameters })))
    return whole.map((parameters, i) => ({ parameters, site: peers[i]?.site }))
  }

  /** Returns the untrained model, once for each expert. */
  async #initialPeers(): Promise<PeerSample[]> {
    const first = this.#pool.trainer({ partition: 0, stream: 'initial', clock: this.#time })
    const { parameters } = await this.#time.busy(first)
    return Array.from({ length: expertsOf(this.#scenario.run.model) ?? 1 }, (_, expert) => ({ parameters, expert }))
  }

  #bytesSent(): number {
    return this.#honest.reduce((sum, { id }) => {
      const { streams, published } = this.#network.traffic(id)
      return sum + streams.sent + published.sent
    }, 0)
  }

  #giveUp(): void {
    this.#over.resolve(timeLimitReached(this.#scenario, this.#samples, this.#done()))
  }

  #finished(): Pick<CellRecord, 'status' | 'reason'> {
    return { status: this.#judge().status }
  }

  #summary(): CellOutcome['summary'] {
    return { ...this.#closeTotals(), ...this.#judge().summary, started: (this.#started ?? 0) / 1000 }
  }

  #closeTotals(): ReturnType<CellTotals['summary']> {
    for (const id of [...this.#upSince.keys()]) this.#wentDown(id)
    this.#totals ??= this.#ledger.summary(this.#upMs, this.#bytesSent(), this.#bandwidth)
    return this.#totals
  }

  #judge(): ReturnType<typeof judgeTarget> {
    return judgeTarget({ samples: this.#samples, beforeFinalMean: this.#beforeFinalMean }, this.#scenario)
  }
}
