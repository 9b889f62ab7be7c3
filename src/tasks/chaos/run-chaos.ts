import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { quantile } from 'd3-array'
import { random } from '../../core/math/random.ts'
import { faultSchedule } from '../../experiment/faults/fault-schedule.ts'
import { hashOfModel } from '../../peer/training/report/scorecard.ts'
import { readCheckpoint } from '../../run/checkpoint/checkpoint.ts'
import { runPaths } from '../../run/checkpoint/run-directory.ts'
import { dataFiles } from '../../run/specification/data-files.ts'
import { runId } from '../../run/specification/run-id.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { storedYaml } from '../../run/specification/stored-yaml.ts'
import type { TaskContext } from '../context.ts'
import { formatDuration } from '../format.ts'
import { type Achievement, lossGap, ModelSamples, writeBaseline } from './baseline.ts'
import { Callers } from './callers.ts'
import { type ChaosPeer, ChaosSwarm, type ChaosSwarmInit } from './chaos-swarm.ts'
import { Injector } from './injector.ts'
import { hasOwnNetwork, NamespaceSites } from './own-network.ts'
import { type ResourceTrend, resourceTrend } from './peer-process.ts'
import { ShapedLinks } from './shaped-links.ts'
import { LoopbackSites, type Sites } from './sites.ts'
import { Survival } from './survival.ts'

export interface ChaosInit {
  specification: RunSpecification
  /** The absolute path of the model's file, if the model is a module. */
  model?: string | undefined
  /** The file of a custom averaging rule. */
  rule?: string | undefined
  peers: number
  seed: number
  minutes: number
  /** Seconds between two faults. */
  every: number
  /** A new and empty directory for the run. */
  directory: string
  /** What an undisturbed swarm achieved. @default trains one, if there is to be a comparison */
  baseline?: Achievement | undefined
  comparison: boolean
  /** Whether the run has a length, so that all peers must end with one model. */
  finish: boolean
}

/** Result of `murmur chaos`: the last `--json` object. */
export interface ChaosOutcome {
  /** The number of peers in the swarm at any time. */
  peers: number
  /** Faults that happened. */
  events: number
  /** Peers that a new one has replaced. */
  replaced: number
  /** Share of the faults that hit nobody but their target, which recovered. */
  survived: number
  /**
   * The averaged model's validation loss divided by the undisturbed run's at equal tokens, minus 1. Absent without such
   * a run.
   */
  lossGap?: number
  /** Useful tokens for the same processor time, relative to the undisturbed run. Absent without such a run. */
  goodput?: number
  /** The time from the end of a fault until its peer trained again, or, if its links had failed, averaged again. */
  recoverSeconds: { p50: number; p95: number }
  /** Failed exchanges by reason, counted by those who began them. */
  exchangesLost: Record<string, number>
  /** Connections that a peer lost after its clock was right again, and that no other fault explains. */
  disconnectionsAfterClockJumps: number
}

interface ChaosResult {
  outcome: ChaosOutcome
  resources: ResourceTrend | undefined
  /** What shows that the swarm did not survive. */
  problems: string[]
}

interface Disturbed extends Achievement {
  survival: Survival
  exchangesLost: Record<string, number>
  disconnectionsAfterClockJumps: number
  resources: ResourceTrend | undefined
}

/** Disturbs a swarm and, for a comparison, then trains an undisturbed one on as many tokens. */
export async function runChaos(context: TaskContext, init: ChaosInit): Promise<ChaosResult> {
  const surroundings = surround(context, init)
  const disturbed = await runDisturbed(context, init, surroundings)
  const { survival, exchangesLost, disconnectionsAfterClockJumps, resources } = disturbed
  if (resources) context.output.event({ type: 'resources', ...resources })
  const { tokens } = disturbed
  const undisturbed =
    init.baseline ?? (init.comparison ? await runUndisturbed(context, init, { ...surroundings, tokens }) : undefined)
  const { events, replaced, problems, recoveries } = survival
  const outcome: ChaosOutcome = {
    peers: init.peers,
    events,
    replaced,
    survived: Math.max(0, 1 - problems.length / Math.max(1, events)),
    ...(undisturbed && {
      lossGap: lossGap(disturbed.curve, undisturbed.curve),
      goodput: tokens / disturbed.processorMs / (undisturbed.tokens / undisturbed.processorMs),
    }),
    recoverSeconds: { p50: quantile(recoveries, 0.5) ?? 0, p95: quantile(recoveries, 0.95) ?? 0 },
    exchangesLost,
    disconnectionsAfterClockJumps,
  }
  return { outcome, resources, problems }
}

/** The links and sites between the processes of a swarm. */
interface Surroundings {
  links: ShapedLinks
  callers: Callers
  sites: Sites
}

function surround({ clock }: TaskContext, { seed, directory }: ChaosInit): Surroundings {
  const links = new ShapedLinks({ clock, random: random(seed).fork('chaos').fork('links') })
  const callers = new Callers(clock)
  const sites = hasOwnNetwork()
    ? new NamespaceSites(join(directory, 'namespaces'))
    : new LoopbackSites({ links, callers, random: random(directory).fork('ports') })
  return { links, callers, sites }
}

async function runDisturbed(context: TaskContext, init: ChaosInit, surroundings: Surroundings): Promise<Disturbed> {
  const { output, clock, signal } = context
  const stream = random(init.seed).fork('chaos')
  const swarm: ChaosSwarm = new ChaosSwarm(
    { ...surroundings, clock, random: random(init.directory), onLoss: (peer, end) => survival.onLoss(peer, end) },
    await swarmInit(init, 'disturbed'),
  )
  let begun = clock.now()
  const survival = new Survival({
    clock,
    swarm,
    injector: new Injector({ ...surroundings, clock, swarm, random: stream.fork('injector') }),
    onFault({ kind, lasts }, { name }) {
      const at = clock.now() - begun
      const peer = kind === 'no-bootstrap' ? 'bootstrap' : name
      output.event(
        { type: 'fault', seconds: at / 1000, kind, peer, lasts: lasts / 1000 },
        `${formatDuration(at).padStart(7)}  ${kind.padEnd(16)} ${peer}`,
      )
    },
    onProblem: problem => output.warn(problem),
  })
  try {
    const where = hasOwnNetwork() ? 'in a network namespace each' : 'on 127.0.0.1'
    output.line(`Starting a bootstrap node and ${init.peers} peers ${where}, directory ${init.directory}`)
    await swarm.start(signal)
    begun = clock.now()
    const schedule = { peers: init.peers, until: 60_000 * init.minutes, every: 1000 * init.every }
    const faults = faultSchedule(schedule, stream.fork('faults'))
    const achieved = await achievementOf(context, swarm, init, () => survival.run(faults, signal))
    const models = init.finish ? await modelsOf(swarm) : []
    if (models.length === 1) output.line(`All peers ended with model ${models[0]!.slice(0, 16)}`)
    if (models.length > 1) survival.problems.push(`the peers ended with ${models.length} different models`)
    const resources = resourceTrend(swarm.processes.map(({ usage }) => usage))
    const disconnectionsAfterClockJumps = survival.clockJumps.disconnections(swarm.processes)
    return { ...achieved, survival, exchangesLost: lostExchanges(swarm), disconnectionsAfterClockJumps, resources }
  } finally {
    await swarm.close()
  }
}

async function runUndisturbed(
  context: TaskContext,
  init: ChaosInit,
  { tokens, ...surroundings }: Surroundings & { tokens: number },
): Promise<Achievement> {
  const { clock, signal, output } = context
  output.line(`Training an undisturbed swarm on as many tokens, ${tokens} ...`)
  const onLoss = ({ name }: ChaosPeer) => output.warn(`${name} ended early`)
  const swarm = new ChaosSwarm(
    { ...surroundings, clock, random: random(init.directory), onLoss },
    await swarmInit(init, 'undisturbed'),
  )
  try {
    await swarm.start(signal)
    const achieved = await achievementOf(context, swarm, init, () => swarm.until(() => swarm.tokens >= tokens, signal))
    await writeBaseline(join(init.directory, 'undisturbed.json'), achieved)
    return achieved
  } finally {
    await swarm.close()
  }
}

async function swarmInit(
  { directory, specification, model, rule, peers, finish }: ChaosInit,
  name: string,
): Promise<ChaosSwarmInit> {
  const folder = join(directory, name)
  const specificationPath = join(folder, 'run.yaml')
  await mkdir(folder)
  await writeFile(specificationPath, storedYaml(specification))
  const { partitions } = specification.data
  const run = runId(specification)
  const data = dataFiles(specification)
  return { directory: folder, specificationPath, run, model, rule, data, peers, partitions, finish }
}

/** Measures a swarm that has begun to train. @param train resolves when the swarm has trained enough */
async function achievementOf(
  { clock, signal, output }: TaskContext,
  swarm: ChaosSwarm,
  { specification, model, peers }: ChaosInit,
  train: () => Promise<void>,
): Promise<Achievement> {
  const samples = new ModelSamples()
  const over = new AbortController()
  const watching = samples.watch(swarm, clock, AbortSignal.any([signal, over.signal]))
  await train().finally(() => over.abort())
  await watching
  const directories = await swarm.finish(signal)
  if (directories.length < peers)
    output.warn(`${peers - directories.length} of ${peers} peers wrote no last checkpoint`)
  const { tokens, processorMs } = swarm
  await samples.take(tokens, directories)
  return {
    run: runId(specification),
    peers,
    tokens,
    processorMs,
    curve: await samples.measure({ specification, model, directory: directories[0]! }),
  }
}

/** The different hashes of the peers' last checkpoints. */
async function modelsOf({ peers }: ChaosSwarm): Promise<string[]> {
  const models = new Set<string>()
  for (const { directory } of peers)
    models.add(hashOfModel((await readCheckpoint(runPaths(directory).checkpoints)).state.parameters))
  return [...models]
}

function lostExchanges({ processes }: ChaosSwarm): Record<string, number> {
  const lost: Record<string, number> = {}
  for (const { exchanges } of processes) {
    for (const [reason, count] of Object.entries(exchanges)) {
      if (reason !== 'ok') lost[reason] = (lost[reason] ?? 0) + count
    }
  }
  return lost
}
