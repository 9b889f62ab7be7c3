import { join, relative } from 'node:path'
import { type Command, Option } from 'commander'
import { shippedTokenizer } from '../../compute/data/paths/shipped-files.ts'
import { usage } from '../../core/errors.ts'
import type { Override } from '../../run/specification/overrides.ts'
import { fetchModels } from '../../tasks/models/fetch-models.ts'
import { integer } from '../options/arguments.ts'
import { addDashboardOption, type DashboardOption, PAGE_PORT } from '../options/server-options.ts'
import { addSettingOptions, overridesOf, type SettingOptions } from '../options/setting-options.ts'
import type { CommandContext } from '../terminal/context.ts'
import { addCommand, type Runner } from './command.ts'

/**
 * The default size of the demo, which takes under two minutes on two cores. In that time, two layers learn more than
 * the usual four.
 */
const STEPS = 400
const LAYERS = 2
const PEERS = 4

interface DemoOptions extends DashboardOption, SettingOptions {
  fineTune?: boolean
  data?: string[]
  stages?: number
  experts?: number
  peers?: number
  averaging: boolean
  comparison: boolean
  /** The port of the page for browsers, or true for the default port. */
  web?: number | true
  directory?: string
}

export function addDemo(program: Command, run: Runner): void {
  const command = addCommand(program, {
    name: 'demo',
    summary: 'Run a swarm on this machine',
    description:
      'Starts a bootstrap node and four peers, each in its own process on 127.0.0.1. The peers find each other through the bootstrap node, train a small GPT on Moby-Dick, and average their parameters through gossipsub. One more peer trains alone, for comparison; at the end both continue a sentence. Takes about two minutes on two cores.',
    examples: [
      ['murmur demo --dashboard', 'Run the swarm and show it in the browser, as `npm start` does'],
      ['murmur demo --fine-tune', 'Fine-tune a pretrained model with LoRA, and compare the swarm with a lone peer'],
      ['murmur demo --stages 3 --dashboard', 'Cut the model into a pipeline of three peers'],
      ['murmur demo --experts 3 --dashboard', 'Pin one expert to each of three peers'],
      ['murmur demo --no-averaging', 'Train the same peers without averaging, for comparison'],
      ['murmur demo --steps 200 --learning-rate 0.002', 'Change some settings'],
      ['murmur demo my.yaml --peers 2 --json', 'Run another specification and print the results as JSON'],
    ],
  })
    .argument(
      '[run.yaml]',
      `Run specification; each peer gets one partition of its data (default: ${STEPS} steps of a GPT with ${LAYERS} layers)`,
    )
    .addOption(
      new Option(
        '--fine-tune',
        'Fine-tune SmolLM2-135M-Instruct (a download of 270 MB) at three sites with different examples',
      ).conflicts(['peers', 'data', 'web']),
    )
    .addOption(
      splitOption('--stages <n>', 'Cut the model into pipeline stages, one for each peer').conflicts('experts'),
    )
    .addOption(splitOption('--experts <n>', 'Give the model sequence-routed experts, one pinned to each peer'))
    .option('--data <path...>', 'Files that the peers divide among themselves (default: what your run.yaml names)')
    .option('--peers <n>', `Number of peers (default: ${PEERS}, or one for each stage or expert)`, integer(1, 64))
    .option('--no-averaging', 'Train without averaging, as a baseline')
    .option('--no-comparison', 'Skip the lone peer that trains for comparison')
    .option(
      '--web [port]',
      `Let browsers of this machine join, on port ${PAGE_PORT} or another free one`,
      integer(0, 65_535),
    )
    .option('-d, --directory <path>', 'New directory for the records (default: runs/demo-<time>)')
  addDashboardOption(addSettingOptions(command)).action(run(demo))
}

const splitOption = (flags: string, description: string): Option =>
  new Option(flags, description).argParser(integer(2, 64)).conflicts(['fineTune', 'web'])

async function demo(context: CommandContext, options: DemoOptions, path: string | undefined): Promise<void> {
  const { runDemo } = await import('../sessions/run-demo.ts')
  const { newDirectory } = await import('../../tasks/output-files.ts')
  const { loadSpecification } = await import('../../run/specification/load.ts')
  const { resolveDefaults } = await import('../../run/specification/resolve-defaults.ts')
  const { withoutChoices } = await import('../../run/specification/unset-keys.ts')
  const { locateFiles } = await import('../../run/specification/locate-files.ts')
  const { splitShardsOf, runSplitDemo } = await import('../sessions/demo-split-model.ts')
  const { identifyFiles } = await import('../../run/opening/identify-files.ts')
  const { fineTuningSettings, runFineTuningDemo, SITES } = await import('../sessions/demo-fine-tuning.ts')
  const { gossipsubSettings } = await import('../../tasks/demo/gossipsub.ts')
  const { fineTune, data, stages, experts } = options
  const asked = overridesOf(options)
  const isImages =
    data && (await loadSpecification(path, { overrides: asked, data })).specification.data.kind === 'images'
  const isStandard = path === undefined && !isImages && !asked.some(({ key }) => key === 'base')
  const settings = [
    ...(fineTune ? fineTuningSettings() : isStandard ? standardSettings(asked, stages) : []),
    ...(isStandard && !(fineTune || stages || experts) && options.web === undefined ? gossipsubSettings(asked) : []),
    ...(stages ? [{ key: 'stages', value: `${stages}`, from: '--stages' }] : []),
    ...(experts ? [{ key: 'model.experts', value: `${experts}`, from: '--experts' }] : []),
    ...asked,
    ...(data
      ? [isImages ? imageSetting(data) : { key: 'data.paths', value: JSON.stringify(data), from: '--data' }]
      : []),
  ]
  const withPartitions = (count: number): Override[] => [
    ...settings,
    { key: 'data.partitions', value: `${fineTune ? 1 : count}`, from: 'murmur demo' },
  ]
  const draft = await loadSpecification(path, { overrides: withPartitions(options.peers ?? PEERS) })
  const parts = fineTune ? undefined : splitShardsOf(draft.specification)
  const peers = fineTune ? SITES.length : (options.peers ?? parts?.length ?? PEERS)
  if (parts && peers < parts.length)
    throw usage(`Expected at least ${parts.length} peers, to host ${parts[0]} to ${parts.at(-1)}, got --peers ${peers}`)
  const onDropped = (message: string): void => context.output.warn(message)
  // Only the hosts of the same stage, slice or expert divide the data among themselves.
  const overrides = withPartitions(Math.ceil(peers / (parts?.length ?? 1)))
  const { specification: written, model, rule } = await loadSpecification(path, { overrides, onDropped })
  const given = locateFiles(written, { path, overrides }, context.output)
  const identified = await identifyFiles(await fetchModels(context, given, { path, overrides }), '.', context.signal)
  // The peers get a file with every setting, so they would not choose the defaults of a new run themselves.
  const specification = withoutChoices(resolveDefaults(identified, { start: {} }))
  const time = new Date(context.clock.date()).toISOString().slice(0, 19).replaceAll(':', '-')
  await (fineTune ? runFineTuningDemo : parts ? runSplitDemo : runDemo)(context, {
    specification: {
      ...specification,
      ...(options.averaging ? {} : { averaging: { algorithm: 'none' as const } }),
    },
    peers,
    parts,
    compare: options.averaging && options.comparison && !parts,
    dashboard: options,
    web: options.web === true ? PAGE_PORT : options.web,
    model,
    rule,
    directory: await newDirectory(options.directory ?? join('runs', `demo-${time}`)),
  })
}

function imageSetting([images, labels = images, ...more]: readonly string[]): Override {
  if (more.length > 0) throw usage('Expected a folder of images or two IDX files after --data')
  return { key: 'data', value: JSON.stringify({ kind: 'images', images, labels }), from: '--data' }
}

/**
 * Returns the settings of a demo without run.yaml. They include a tokenizer, because with tokens of several letters the
 * model writes words even after so few steps.
 */
function standardSettings(asked: readonly Override[], stages?: number): Override[] {
  const shapesModel = asked.some(({ key }) => /^(model|stages|shards)\b/.test(key))
  const tokenizer = { file: relative('.', shippedTokenizer) }
  return [
    // A pipeline gets half the steps, because its many calls make each step longer.
    { key: 'steps', value: `${stages ? STEPS / 2 : STEPS}`, from: 'murmur demo' },
    ...(shapesModel ? [] : [{ key: 'model.layers', value: `${stages ?? LAYERS}`, from: 'murmur demo' }]),
    { key: 'data.tokenizer', value: JSON.stringify(tokenizer), from: 'murmur demo', isPreset: true },
  ]
}
