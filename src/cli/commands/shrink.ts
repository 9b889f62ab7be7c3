import { type Command, Option } from 'commander'
import type { WeightFormat } from '../../compute/decoder/weight-format.ts'
import { threadShare } from '../../core/machine/machine-share.ts'
import { defaultListen } from '../../network/interfaces.ts'
import type { Family } from '../../pretrained/variants/family-file.ts'
import { formatBytes, formatCount, formatLoss, formatPercent } from '../../tasks/format.ts'
import type { RewriteOptions } from '../../tasks/models/open-to-rewrite.ts'
import { fileName, requireNothing } from '../../tasks/output-files.ts'
import { integer, numbers } from '../options/arguments.ts'
import { MOST_THREADS } from '../options/compute-options.ts'
import {
  expertOption,
  fromOption,
  languageModelArgument,
  noExpertOption,
  shareExpertOption,
} from '../options/path-options.ts'
import { addRedactionOptions } from '../options/privacy-options.ts'
import type { CommandContext } from '../terminal/context.ts'
import { table } from '../terminal/table.ts'
import { addCommand, type Runner } from './command.ts'

interface ShrinkOptions extends RewriteOptions {
  remove: number[]
  weights: WeightFormat
  threads?: number
  steps: number
  output?: string
  data?: string[]
  force?: boolean
}

export function addShrink(program: Command, run: Runner): void {
  const command = addCommand(program, {
    name: 'shrink',
    summary: 'Prune and distil a model into smaller variants',
    description:
      'Removes the attention heads and feed-forward units that matter least for the loss, then distils the original model into what is left. The output folder, called a family, holds a GGUF file for each size, including the original, and family.json with their loss, speed and memory. Given that folder, `murmur generate` and `murmur serve` load the largest variant that fits. To resume, repeat the command without --force.',
    examples: [
      ['murmur shrink runs/murmuration --remove 0.1,0.3,0.5', 'Write three smaller models to murmuration-family/'],
      ['murmur shrink SmolLM2-135M-Instruct.Q4_1.gguf -o small/ --weights int4', 'Choose the folder and the weights'],
      [
        'murmur generate murmuration-family --prompt "The whale "',
        'Generate with the largest variant that fits in memory',
      ],
    ],
  })
    .addArgument(languageModelArgument())
    .option(
      '--remove <shares>',
      'Fractions of heads and units to prune, one for each variant',
      numbers(0.01, 0.99),
      [0.1, 0.3, 0.5],
    )
    .addOption(
      new Option('--weights <format>', 'Precision of the weights in the files')
        .choices(['float32', 'int8', 'int4'])
        .default('int8'),
    )
    .option('--steps <n>', 'Distillation steps for each variant; 0 only prunes', integer(0), 200)
    .option('--invite', 'Print an invitation for each variant, so that other peers can join its distillation')
    .option('-o, --output <folder>', "Folder to write (default: the model's name with -family, in this folder)")
    .option('--data <path...>', "Text for distillation and evaluation (default: the run's, else Moby-Dick)")
    .option('--threads <n>', "Compute threads (default: this machine's cores)", integer(1, MOST_THREADS))
    .addOption(expertOption())
    .addOption(noExpertOption())
    .addOption(shareExpertOption())
    .addOption(fromOption())
    .option('--force', 'Rebuild all variants, or write to a folder that holds other files')
  addRedactionOptions(command).action(run(shrink))
}

async function shrink(context: CommandContext, options: ShrinkOptions, source: string): Promise<void> {
  const { output, signal } = context
  const { force = false, invite = false } = options
  const { openToRewrite } = await import('../../tasks/models/open-to-rewrite.ts')
  const { familyFolder, readFamily } = await import('../../pretrained/variants/family-file.ts')
  const { makeFamily } = await import('../../tasks/shrink/make-family.ts')
  const { model, mark, lacksDefaults } = await openToRewrite(context, source, options, 'Shrinking')
  const folder = options.output ?? `${fileName(model.name)}-family`
  const isFamily = (await familyFolder(folder)) !== undefined
  if (!force && !isFamily) await requireNothing(folder)
  const earlier = isFamily && !force ? await readFamily(folder) : undefined
  // Other peers get the whole model's file, which an earlier command without --invite wrote with those defaults.
  if (earlier && lacksDefaults) earlier.variants = earlier.variants.filter(({ removed }) => removed > 0)
  const view = await output.taskProgress()
  const onProgress = (task: string, done: number) => view.show(() => [`${task}: ${formatPercent(done)}`])
  const onInvitation = (invitation: string) => output.line(`Others can help: murmur join '${invitation}'`)
  const network = invite ? openToAll : undefined
  const threads = options.threads ?? (await threadShare())
  const init = { ...options, threads, folder, earlier, network, onInvitation, onProgress }
  const family = await makeFamily(model, init, signal).finally(() => view.stop())
  output.result({ folder, ...family, ...mark }, () => describe(folder, family))
}

/** The network settings of --invite, which are the defaults of `murmur start`. */
const openToAll = { listen: defaultListen(0), announce: [], bootstrap: [], mdns: true, relay: true }

function describe(folder: string, { text, variants }: Family): string {
  const rows = variants.map(({ name, parameters, memory, loss, tokensPerSecond }) => [
    name,
    formatCount(parameters),
    formatBytes(memory.model),
    formatLoss(loss),
    Math.round(tokensPerSecond),
  ])
  return [
    `Wrote ${folder}`,
    ...table(['variant', 'parameters', 'memory', 'loss', 'tokens/s'], rows),
    `The loss is in nats per token, on ${text.tokens} tokens of ${text.source}.`,
  ].join('\n')
}
