import { type Command, InvalidArgumentError, Option } from 'commander'
import type { Override } from '../run/specification/overrides.ts'

/** Options for settings of the run. They have priority over run.yaml, whose checks apply to them too. */
export interface SettingOptions {
  set?: Override[]
  base?: Override
  epochs?: Override
  steps?: Override
  tokens?: Override
  time?: Override
  earlyStopping?: Override
  batch?: Override
  learningRate?: Override
  seed?: Override
  round?: Override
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
export function overridesOf({
  set = [],
  base,
  epochs,
  steps,
  tokens,
  time,
  earlyStopping,
  batch,
  learningRate,
  seed,
  round,
  secure,
}: SettingOptions): Override[] {
  // The order lets `--set` name another algorithm than `--secure` does, but not turn secure aggregation off.
  const [algorithm, masks] = Object.entries(secure ? SECURE_SETTINGS : {}).map(
    ([key, value]): Override => ({ key, value: String(value), from: '--secure' }),
  )
  return [
    base,
    algorithm,
    ...set,
    masks,
    epochs,
    steps,
    tokens,
    time,
    earlyStopping,
    batch,
    learningRate,
    seed,
    isNextRound({ round }) ? undefined : round,
  ].filter(override => override !== undefined)
}

export const isNextRound = ({ round }: Pick<SettingOptions, 'round'>): boolean => round?.value === 'next'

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
