import { join } from 'node:path'
import type { Command } from 'commander'
import { MurmurError } from '../../core/errors.ts'
import type { Override } from '../../run/specification/overrides.ts'
import type { ResourceTrend } from '../../tasks/chaos/peer-process.ts'
import type { ChaosOutcome } from '../../tasks/chaos/run-chaos.ts'
import { formatPercent } from '../../tasks/format.ts'
import { fetchModels } from '../../tasks/models/fetch-models.ts'
import { integer, number } from '../options/arguments.ts'
import { setOption } from '../options/setting-options.ts'
import type { CommandContext } from '../terminal/context.ts'
import { pairs } from '../terminal/table.ts'
import { addCommand, type Runner } from './command.ts'

interface ChaosOptions {
  seed: number
  minutes: number
  peers: number
  every: number
  set?: Override[]
  baseline?: string
  comparison: boolean
  finish?: boolean
  directory?: string
}

export function addChaos(program: Command, run: Runner): void {
  addCommand(program, {
    name: 'chaos',
    summary: 'Inject faults into a local swarm and measure their cost',
    description:
      'Starts a bootstrap node and peers on this machine, each in its own process, and causes faults drawn from the seed: peers are killed, replaced, stopped and slowed down; links are slow, lossy or cut in one or both directions; disks fill up and clocks jump. Then trains an undisturbed swarm on as many tokens, for comparison. Fails if a peer hangs, or if a fault spreads to a peer that it did not target.',
    examples: [
      ['murmur chaos', 'Inject faults into eight peers for two minutes'],
      ['murmur chaos --seed 7 --minutes 10 --json', 'Use another schedule for longer, and print the results as JSON'],
      ['murmur chaos run.yaml --peers 4', 'Inject faults into your own run'],
    ],
  })
    .argument('[run.yaml]', 'Run specification, whose length is ignored (default: a tiny model)')
    .option('--seed <n>', 'Random seed of the fault schedule', integer(0), 0)
    .option('--minutes <n>', 'How long to inject faults', number(0.1, 1440), 2)
    .option('--peers <n>', 'Number of peers', integer(3, 64), 8)
    .option('--every <seconds>', 'Time between two faults', number(0.1, 3600), 2)
    .addOption(setOption('Any key of run.yaml, such as optimizer.learningRate=0.002; repeatable'))
    .option('--baseline <file>', 'undisturbed.json of an earlier run, instead of training an undisturbed swarm')
    .option('--no-comparison', 'Do not train an undisturbed swarm')
    .option(
      '--finish',
      'Let the run end after the faults, and fail unless all peers hold the same model; implies --no-comparison',
    )
    .option('-d, --directory <path>', 'New directory for the records (default: runs/chaos-<time>)')
    .action(run(chaos))
}

async function chaos(context: CommandContext, options: ChaosOptions, path: string | undefined): Promise<void> {
  const { moveToOwnNetwork } = await import('../../tasks/chaos/own-network.ts')
  const { loadSpecification } = await import('../../run/specification/load.ts')
  const { locateFiles } = await import('../../run/specification/locate-files.ts')
  const { seed, minutes, peers, every, set = [], baseline, finish = false, directory } = options
  const comparison = options.comparison && !finish
  const length = finish ? setting('time', 60 * minutes + CALM_SECONDS) : setting('steps', ENDLESS)
  const overrides = [...(path === undefined ? TINY : []), ...set, length]
  const { specification: written, model, rule } = await loadSpecification(path, { overrides })
  const given = locateFiles(written, { path, overrides }, context.output)
  const fetched = await fetchModels(context, given, { path, overrides }) // while the Hub is in reach
  await moveToOwnNetwork(context.interrupt)
  const { runChaos } = await import('../../tasks/chaos/run-chaos.ts')
  const { identifyFiles } = await import('../../run/opening/identify-files.ts')
  const { runId } = await import('../../run/specification/run-id.ts')
  const { readBaseline } = await import('../../tasks/chaos/baseline.ts')
  const { newDirectory } = await import('../../tasks/output-files.ts')
  const identified = await identifyFiles(fetched, '.', context.signal, { isStored: !fetched.base })
  const specification = { ...identified, data: { ...identified.data, partitions: peers } }
  const known = baseline === undefined ? undefined : await readBaseline(baseline, { run: runId(specification), peers })
  const time = new Date(context.clock.date()).toISOString().slice(0, 19).replaceAll(':', '-')
  context.interrupt.describeStop('ending all processes')
  const { outcome, resources, problems } = await runChaos(context, {
    ...{ specification, model, rule, seed, minutes, peers, every, comparison, finish },
    baseline: known,
    directory: await newDirectory(directory ?? join('runs', `chaos-${time}`)),
  })
  context.output.result(outcome, () => outcomeText(outcome, resources))
  if (problems.length === 0) return
  const message = `The swarm did not survive: ${problems.join('; ')}`
  throw new MurmurError({ code: 'NOT_SURVIVED', message, details: { ...outcome, problems } })
}

/** The seconds that a run with --finish goes on for, so that the last faults end and their peers come back. */
const CALM_SECONDS = 60

const ENDLESS = 1_000_000_000

const setting = (key: string, value: string | number): Override => ({
  key,
  value: `${value}`,
  from: 'murmur chaos',
  isPreset: true,
})

/** The settings of a model so small that many peers can share a few cores. */
const TINY = [
  setting('model.layers', 2),
  setting('model.width', 32),
  setting('model.heads', 2),
  setting('model.context', 32),
  setting('optimizer.learningRate', 0.002),
  setting('evaluation.every', ENDLESS),
  setting('evaluation.batches', 64),
]

const OF_UNDISTURBED = "of the undisturbed run's tokens for the same processor time"

function outcomeText(outcome: ChaosOutcome, resources?: ResourceTrend): string {
  const { peers, events, replaced, survived, lossGap, goodput, recoverSeconds, exchangesLost } = outcome
  const lost = Object.entries(exchangesLost).map(([reason, count]) => `${count} ${reason}`)
  return pairs([
    ['survived', `${formatPercent(survived)} of ${events} faults on ${peers} peers, ${replaced} of them replaced`],
    ['loss', lossGap === undefined ? undefined : `${signed(lossGap)} relative to the undisturbed run at equal tokens`],
    ['goodput', goodput === undefined ? undefined : `${formatPercent(goodput)} ${OF_UNDISTURBED}`],
    ['recovery', `${recoverSeconds.p50.toFixed(1)} s median, ${recoverSeconds.p95.toFixed(1)} s for 95%`],
    ['lost exchanges', lost.join(', ') || 'none'],
    ['after clock jumps', `${outcome.disconnectionsAfterClockJumps} connections lost`],
    ['each process', resources && resourcesText(resources)],
  ]).join('\n')
}

function resourcesText({ minutes, memory, heap, handles, connections }: ResourceTrend): string {
  const megabytes = [memory, heap]
    .map(({ value, perHour }) => `${Math.round(value / 1e6)} MB (${signedCount(perHour / 1e6)} an hour)`)
    .join(' resident, ')
  const others = `${handles.value} handles (${signedCount(handles.perHour)}), ${connections.value} connections (${signedCount(connections.perHour)})`
  return `${megabytes} heap, ${others}, over ${Math.round(minutes)} minutes`
}

const signedCount = (value: number) => `${value < 0 ? '' : '+'}${value.toFixed(1)}`

const signed = (share: number) => `${share < 0 ? '' : '+'}${(100 * share).toFixed(2)}%`
