import { type Command, InvalidArgumentError, Option } from 'commander'
import type { Override } from '../../run/specification/overrides.ts'
import type { RunSettings } from '../../tasks/options.ts'

/** The options that each stand for one key of run.yaml. */
const SETTINGS = ['epochs', 'steps', 'tokens', 'time', 'earlyStopping', 'batch', 'learningRate', 'seed'] as const

/** Options for settings of the run. They have priority over run.yaml, whose checks apply to them too. */
export interface SettingOptions extends Partial<Record<(typeof SETTINGS)[number] | 'base' | 'round', Override>> {
  set?: Override[]
  secure?: boolean
}

export const SECURE_SETTINGS = { 'averaging.algorithm': 'all-reduce', 'averaging.secure': true }

export function addSettingOptions(command: Command): Command {
  return command
    .addOption(setOption('Any key of run.yaml, such as optimizer.learningRate=0.002; repeatable'))
    .addOption(baseOption())
    .addOption(
      setting('--epochs <n>', 'epochs', "Length of the run: passes over the largest site's data").conflicts([
        'steps',
        'tokens',
      ]),
    )
    .addOption(setting('--steps <n>', 'steps', 'Length of the run: local steps of each peer').conflicts('tokens'))
    .addOption(setting('--tokens <n>', 'tokens', 'Length of the run: tokens of all peers together, such as 20M'))
    .addOption(
      setting(
        '--time <time>',
        'time',
        'Length of the run: a duration such as 2h. Each site trains at its own speed, unless averaging is synchronous, as with --secure',
      ).conflicts(['steps', 'tokens', 'epochs']),
    )
    .addOption(
      setting(
        '--early-stopping <n>',
        'evaluation.patience',
        'End all sites when their joint validation loss has not improved in n validations',
      ),
    )
    .option(
      '--secure',
      'Use secure aggregation, so that sites see only the sum of all gradients; needs at least four sites, and selects all-reduce',
    )
    .addOption(setting('--batch <n>', 'batch', 'Batch size, in examples, text windows or images'))
    .addOption(setting('--learning-rate <rate>', 'optimizer.learningRate', 'Peak learning rate'))
    .addOption(setting('--seed <n>', 'seed', 'Random seed: initial parameters, partitions, batches'))
    .addOption(
      setting(
        '--round <n>',
        'round',
        'Begin or resume round n, which starts from the model of the last round. `next` also reuses its settings, and announces the new round to enrolled sites (default: a new round if your data has changed)',
      ),
    )
}

/** Converts the options into overrides of run.yaml's keys. A later override has priority over an earlier one. */
export function overridesOf(options: SettingOptions): Override[] {
  const { set = [], base, round, secure } = options
  // The order lets `--set` name another algorithm than `--secure` does, but not turn secure aggregation off.
  const [algorithm, masks] = Object.entries(secure ? SECURE_SETTINGS : {}).map(
    ([key, value]): Override => ({ key, value: String(value), from: '--secure' }),
  )
  const named = [...SETTINGS.map(name => options[name]), round?.value === 'next' ? undefined : round]
  return [base, algorithm, ...set, masks, ...named].filter(override => override !== undefined)
}

/** Returns the options as tasks take them. */
export const withSettings = <Options extends SettingOptions>(options: Options): Options & RunSettings => ({
  ...options,
  overrides: overridesOf(options),
  nextRound: options.round?.value === 'next',
  namesModel: Boolean(options.base || options.set?.length),
})

export function baseOption(): Option {
  return new Option(
    '--base <model>',
    'Pretrained model to fine-tune with LoRA: a Hub name, a folder or a GGUF file',
  ).argParser((name): Override => ({ key: 'base', value: JSON.stringify(name), from: `--base ${name}` }))
}

export function setOption(description: string): Option {
  return new Option('--set <key=value>', description).argParser(assignment)
}

function setting(flags: string, key: string, description: string): Option {
  const option = new Option(flags, description)
  return option.argParser((value): Override => ({ key, value, from: `${option.long} ${value}` }))
}

function assignment(text: string, before: readonly Override[] = []): Override[] {
  const [, key, value] = /^([^=\s]+)=(.*)$/s.exec(text) ?? []
  if (key !== undefined && value !== undefined) return [...before, { key, value, from: `--set ${text}` }]
  throw new InvalidArgumentError('Expected key=value, such as optimizer.learningRate=0.002.')
}
