import { type Command, Option } from 'commander'
import { usage } from '../../core/errors.ts'
import { openGate } from '../../peer/connection/open-gate.ts'
import { formatBytes, formatLoss, formatPercent } from '../../tasks/format.ts'
import type { RewriteOptions } from '../../tasks/models/open-to-rewrite.ts'
import { fileName, requireNothing } from '../../tasks/output-files.ts'
import type { TrainingPlanInit } from '../../tasks/shrink/aware-training.ts'
import type { QuantizedModel } from '../../tasks/shrink/quantize-model.ts'
import { integer, number } from '../options/arguments.ts'
import { MOST_THREADS } from '../options/compute-options.ts'
import { addNetworkOptions, type NetworkOptions, networkInit } from '../options/network-options.ts'
import {
  expertOption,
  fromOption,
  languageModelArgument,
  noExpertOption,
  shareExpertOption,
} from '../options/path-options.ts'
import { addRedactionOptions } from '../options/privacy-options.ts'
import type { CommandContext } from '../terminal/context.ts'
import { addCommand, type Runner } from './command.ts'

interface QuantizeOptions extends TrainingPlanInit, NetworkOptions, RewriteOptions {
  waitFor?: number
  threads?: number
  output?: string
  data?: string[]
  force?: boolean
}

export function addQuantize(program: Command, run: Runner): void {
  const command = addCommand(program, {
    name: 'quantize',
    summary: 'Quantize a model to an int8 or int4 GGUF file',
    description:
      'Linear layers get 8 or 4 bits in blocks of 32 (Q8_0, Q4_0), and the token embedding and the head 8 bits. Norms and biases stay in float32. Prints the size and the loss before and after. murmur and llama.cpp open the file. With --steps, the rounded model first learns from the float32 one (quantization-aware training); repeat an interrupted command to resume it.',
    examples: [
      ['murmur quantize runs/murmuration', 'Write murmuration-int8.gguf, about a quarter of the size'],
      ['murmur quantize runs/murmuration --weights int4 -o small.gguf', 'Write a smaller, less exact model'],
      [
        'murmur quantize runs/murmuration --weights int4 --steps 100',
        'Recover some of the lost quality with quantization-aware training',
      ],
      [
        'murmur quantize SmolLM2-135M-Instruct.Q8_0.gguf --weights int4 --data texts/',
        'Measure the loss on your own text',
      ],
    ],
  })
    .addArgument(languageModelArgument())
    .addOption(
      new Option('--weights <format>', 'Precision of the quantized weights').choices(['int8', 'int4']).default('int8'),
    )
    .option('-o, --output <file>', "File to write (default: the model's name with the format, in this folder)")
    .option(
      '--data <path...>',
      "Text to measure the loss on; --steps trains on one part and measures on another (default: the run's, else Moby-Dick)",
    )
    .option('--steps <n>', 'Steps of quantization-aware training; 0 only rounds', integer(0, 1_000_000_000), 0)
    .option(
      '--learning-rate <rate>',
      "Peak learning rate of quantization-aware training (default: chosen from the weights' magnitude)",
      number(1e-12, 1),
    )
    .option('--invite', 'Print an invitation, so that other peers can join the training')
    .addOption(
      new Option('--wait-for <peers>', 'Like --invite, and wait for this many peers, including this one')
        .argParser(integer(1, 256))
        .implies({ invite: true }),
    )
    .option('--threads <n>', "Compute threads (default: this machine's cores)", integer(1, MOST_THREADS))
    .addOption(expertOption())
    .addOption(noExpertOption())
    .addOption(shareExpertOption())
    .addOption(fromOption())
    .option('--force', 'Overwrite an existing file')
  addNetworkOptions(addRedactionOptions(command)).action(run(quantize))
}

async function quantize(context: CommandContext, options: QuantizeOptions, source: string): Promise<void> {
  const { output, signal } = context
  const { weights, steps, invite, force = false } = options
  if (steps === 0 && (invite || options.learningRate !== undefined))
    throw usage('--learning-rate, --invite and --wait-for need --steps')
  if (steps > 0) context.interrupt.describeStop('stopping; repeat the command to resume')
  const { openToRewrite } = await import('../../tasks/models/open-to-rewrite.ts')
  const { quantizeModel } = await import('../../tasks/shrink/quantize-model.ts')
  const { model, mark } = await openToRewrite(context, source, options, 'Quantization')
  const path = options.output ?? `${fileName(model.name)}-${weights}.gguf`
  if (!force) await requireNothing(path)
  const swarm = invite && {
    network: networkInit(options),
    admission: await openGate(options, signal),
    quorum: options.waitFor,
  }
  const view = await output.taskProgress()
  const init = {
    ...options,
    ...swarm,
    path,
    onProgress: (task: string, done: number) => view.show(() => [`${task}: ${formatPercent(done)}`]),
    onInvitation: (invitation: string) => output.line(`Others can help: murmur join '${invitation}'`),
    onResume: (step: number) => output.line(`Resuming from step ${step}`),
    onWarning: (message: string) => output.warn(message),
  }
  const quantized = await quantizeModel(model, init, signal).finally(() => view.stop())
  output.result({ ...quantized, ...mark }, () => describe(quantized))
}

function describe({ path, weights, bytes, loss, text, tokens, training }: QuantizedModel): string {
  const change = (to: number): string => `${to < loss.before ? '' : '+'}${formatLoss(to - loss.before)}`
  return [
    `Wrote ${path}`,
    `weights  ${formatBytes(bytes.before)} in float32 -> ${formatBytes(bytes.after)} in ${weights}`,
    `loss     ${formatLoss(loss.before)} -> ${formatLoss(loss.after)} nats per token (${change(loss.after)}), on ${tokens} tokens of ${text}`,
    ...(training
      ? [
          `         ${formatLoss(training.roundedLoss)} (${change(training.roundedLoss)}) by rounding alone, without training`,
        ]
      : []),
  ].join('\n')
}
