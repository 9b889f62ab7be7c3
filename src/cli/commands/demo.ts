import { join, relative } from 'node:path'
import { type Command, Option } from 'commander'
import { shippedTokenizer } from '../../compute/data/shipped-files.ts'
import { MurmurError } from '../../core/errors.ts'
import type { Override } from '../../peer/specification/overrides.ts'
import { integer } from '../arguments.ts'
import { addCommand, type CommandContext, type Runner } from '../command.ts'
import { addDashboardOption, type DashboardOption } from '../dashboard-option.ts'
import { fetchModels } from '../fetch-models.ts'
import { addSettingOptions, overridesOf, type SettingOptions } from '../setting-options.ts'
import { PAGE_PORT } from '../web/page-port.ts'

/** Under two minutes on two cores. In that time, two layers learn more than the default four. */
const STEPS = 400
const LAYERS = 2

interface DemoOptions extends DashboardOption, SettingOptions {
  fineTune?: boolean
  data?: string[]
  peers: number
  averaging: boolean
  comparison: boolean
  /** A port; true for the default port. */
  web?: number | true
  directory?: string
}

export function addDemo(program: Command, run: Runner): void {
  const command = addCommand(program, {
    name: 'demo',
    summary: 'Run a swarm on this machine',
    description:
      'Starts a bootstrap node and four peers, each in its own process on 127.0.0.1. The peers find each other through the bootstrap node, train a small GPT on Moby-Dick, and average their parameters with random peers. One more peer trains alone, for comparison; at the end both continue a sentence. Takes about two minutes on two cores.',
    examples: [
      ['murmur demo --dashboard', 'Run the swarm and show it in the browser, as `npm start` does'],
      ['murmur demo --fine-tune', 'Fine-tune a pretrained model with LoRA, and compare the swarm with a lone peer'],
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
    .option('--data <path...>', 'Files that the peers divide among themselves (default: what your run.yaml names)')
    .option('--peers <n>', 'Number of peers', integer(1, 64), 4)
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

async function demo(context: CommandContext, options: DemoOptions, path: string | undefined): Promise<void> {
  const { runDemo } = await import('../demo/run-demo.ts')
  const { newDirectory } = await import('../new-directory.ts')
  const { loadSpecification } = await import('../../peer/specification/load.ts')
  const { locateFiles } = await import('../../peer/specification/locate-files.ts')
  const { expertsOf } = await import('../../compute/models/registry.ts')
  const { identifyFiles } = await import('../../peer/setup/identify-files.ts')
  const { fineTuningSettings, runFineTuningDemo, SITES } = await import('../demo/fine-tuning.ts')
  const { fineTune, data } = options
  const asked = overridesOf(options)
  const isImages =
    data && (await loadSpecification(path, { overrides: asked, data })).specification.data.kind === 'images'
  const isStandard = path === undefined && !isImages && !asked.some(({ key }) => key === 'base')
  const overrides = [
    ...(fineTune ? fineTuningSettings() : isStandard ? standardSettings(asked) : []),
    ...asked,
    ...(data
      ? [isImages ? imageSetting(data) : { key: 'data.paths', value: JSON.stringify(data), from: '--data' }]
      : []),
    { key: 'data.partitions', value: `${fineTune ? 1 : options.peers}`, from: 'murmur demo' },
  ]
  const { specification: written, model, rule } = await loadSpecification(path, { overrides })
  const given = locateFiles(written, { path, overrides }, context.output)
  if (expertsOf(given.model) !== undefined) {
    const message =
      'Expected a model without `experts`, as every peer of a demo holds the whole model: use murmur start'
    throw new MurmurError({ code: 'USAGE', message })
  }
  const specification = await identifyFiles(await fetchModels(context, given, { path, overrides }), '.', context.signal)
  const time = new Date(context.clock.date()).toISOString().slice(0, 19).replaceAll(':', '-')
  await (fineTune ? runFineTuningDemo : runDemo)(context, {
    specification: {
      ...specification,
      ...(options.averaging ? {} : { averaging: { algorithm: 'none' as const } }),
    },
    peers: fineTune ? SITES.length : options.peers,
    compare: options.averaging && options.comparison,
    dashboard: options,
    web: options.web === true ? PAGE_PORT : options.web,
    model,
    rule,
    directory: await newDirectory(options.directory ?? join('runs', `demo-${time}`)),
  })
}

function imageSetting([images, labels = images, ...more]: readonly string[]): Override {
  if (more.length > 0)
    throw new MurmurError({ code: 'USAGE', message: 'Expected a folder of images or two IDX files after --data' })
  return { key: 'data', value: JSON.stringify({ kind: 'images', images, labels }), from: '--data' }
}

/** For a run without run.yaml: with tokens of several letters the model writes words after so few steps. */
function standardSettings(asked: readonly Override[]): Override[] {
  const shapesModel = asked.some(({ key }) => /^(model|stages|shards)\b/.test(key))
  const tokenizer = { file: relative('.', shippedTokenizer) }
  return [
    { key: 'steps', value: `${STEPS}`, from: 'murmur demo' },
    ...(shapesModel ? [] : [{ key: 'model.layers', value: `${LAYERS}`, from: 'murmur demo' }]),
    { key: 'data.tokenizer', value: JSON.stringify(tokenizer), from: 'murmur demo' },
  ]
}
