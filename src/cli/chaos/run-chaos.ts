import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { quantile } from 'd3-array'
import { MurmurError } from '../../core/errors.ts'
import { random } from '../../core/random.ts'
import { faultSchedule } from '../../experiment/faults/fault-schedule.ts'
import { hashOfModel } from '../../peer/training/report/scorecard.ts'
import { readCheckpoint } from '../../run/checkpoint/checkpoint.ts'
import { runPaths } from '../../run/checkpoint/run-directory.ts'
import { dataFiles } from '../../run/specification/data-files.ts'
import { runId } from '../../run/specification/run-id.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { storedYaml } from '../../run/specification/stored-yaml.ts'
import type { CommandContext } from '../command.ts'
import { formatDuration } from '../format.ts'
import { type Achievement, writeBaseline } from './baseline.ts'
import { Callers } from './callers.ts'
import { type ChaosPeer, ChaosSwarm, type ChaosSwarmInit } from './chaos-swarm.ts'
import { Injector } from './injector.ts'
import { lossGap, ModelSamples } from './loss-curve.ts'
import { NamespaceSites } from './namespace-sites.ts'
import { type ChaosOutcome, outcomeText } from './outcome.ts'
import { hasOwnNetwork } from './own-network.ts'
import { type ResourceTrend, resourceTrend } from './resource-trend.ts'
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

interface Disturbed extends Achievement {
  survival: Survival
  exchangesLost: Record<string, number>
  disconnectionsAfterClockJumps: number
  resources: ResourceTrend | undefined
}

/** Disturbs a swarm and, for a comparison, then trains an undisturbed one on as many tokens. */
export async function runChaos(context: CommandContext, init: ChaosInit): Promise<void> {
  const { output, interrupt } = context
  interrupt.describeStop('ending all processes')
  const surroundings = surround(context, init)
  const disturbed = await runDisturbed(context, init, surroundings)
  const { survival, exchangesLost, disconnectionsAfterClockJumps, resources } = disturbed
  if (output.json && resources) output.result({ type: 'resources', ...resources }, () => '')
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
  output.result(outcome, () => outcomeText(outcome, resources))
  if (problems.length === 0) return
  const message = `The swarm did not survive: ${problems.join('; ')}`
  throw new MurmurError({ code: 'NOT_SURVIVED', message, details: { ...outcome, problems } })
}

/** The links and sites between the processes of a swarm. */
interface Surroundings {
  links: ShapedLinks
  callers: Callers
  sites: Sites
}

function surround({ clock }: CommandContext, { seed, directory }: ChaosInit): Surroundings {
  const links = new ShapedLinks({ clock, random: random(seed).fork('chaos').fork('links') })
  const callers = new Callers(clock)
  const sites = hasOwnNetwork()
    ? new NamespaceSites(join(directory, 'namespaces'))
    : new LoopbackSites({ links, callers, random: random(directory).fork('ports') })
  return { links, callers, sites }
}

async function runDisturbed(context: CommandContext, init: ChaosInit, surroundings: Surroundings): Promise<Disturbed> {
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
      const [at, peer] = [clock.now() - begun, kind === 'no-bootstrap' ? 'bootstrap' : name]
      if (output.json) output.result({ type: 'fault', seconds: at / 1000, kind, peer, lasts: lasts / 1000 }, () => '')
      else output.line(`${formatDuration(at).padStart(7)}  ${kind.padEnd(16)} ${peer}`)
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
  context: CommandContext,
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
  { clock, signal, output }: CommandContext,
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
