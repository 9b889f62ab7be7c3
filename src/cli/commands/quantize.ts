import { type Command, Option } from 'commander'
import type { WeightFormat } from '../../compute/decoder/weight-format.ts'
import { addCommand, type CommandContext, type Runner } from '../command.ts'
import { connect } from '../connect.ts'
import { fileName } from '../file-name.ts'
import { formatBytes, formatLoss, formatPercent } from '../format.ts'
import { expertOption, fromOption, languageModelArgument } from '../path-options.ts'
import type { QuantizedModel } from '../quantize-model.ts'
import { requireNothing } from '../require-nothing.ts'

interface QuantizeOptions {
  weights: WeightFormat
  output?: string
  data?: string[]
  expert?: string
  from?: string[]
  force?: boolean
}

export function addQuantize(program: Command, run: Runner): void {
  addCommand(program, {
    name: 'quantize',
    summary: 'Write a model as a GGUF file with small integer weights',
    description:
      'The matrices between layers get 8 or 4 bits in blocks of 32 (Q8_0, Q4_0), the embedding of the tokens and the head 8 bits, norms and biases stay float32. Prints the size and the loss before and after. murmur and llama.cpp open the file.',
    examples: [
      ['murmur quantize runs/murmuration', 'Write murmuration-int8.gguf, about a quarter of the size'],
      ['murmur quantize runs/murmuration --weights int4 -o small.gguf', 'Write a smaller, less exact model'],
      ['murmur quantize SmolLM2-135M-Instruct.Q8_0.gguf --weights int4 --data texts/', 'Measure the loss on own texts'],
    ],
  })
    .addArgument(languageModelArgument())
    .addOption(new Option('--weights <format>', 'Integers for the matrices').choices(['int8', 'int4']).default('int8'))
    .option('-o, --output <file>', "File to write (default: the model's name with the format, in this folder)")
    .option('--data <path...>', "Text to measure the loss on (default: the run's, else Moby-Dick)")
    .addOption(expertOption())
    .addOption(fromOption())
    .option('--force', 'Overwrite an existing file')
    .action(run(quantize))
}

async function quantize(context: CommandContext, options: QuantizeOptions, source: string): Promise<void> {
  const { output, signal } = context
  const { weights, data, force = false } = options
  const { openLanguageModel } = await import('../../peer/language-model/open-language-model.ts')
  const { quantizeModel } = await import('../quantize-model.ts')
  const model = await openLanguageModel(source, { ...options, connect }, ({ message }) => output.warn(message), signal)
  const path = options.output ?? `${fileName(model.name)}-${weights}.gguf`
  if (!force) await requireNothing(path)
  const view = await output.taskProgress()
  const onProgress = (phase: string, done: number) =>
    view.show(() => [`measuring the loss ${phase}: ${formatPercent(done)}`])
  const init = { path, weights, data, onProgress, onWarning: (message: string) => output.warn(message) }
  const quantized = await quantizeModel(model, init, signal).finally(() => view.stop())
  output.result(quantized, () => describe(quantized))
}

function describe({ path, weights, bytes, loss, text, tokens }: QuantizedModel): string {
  const change = `${loss.difference < 0 ? '' : '+'}${formatLoss(loss.difference)}`
  return [
    `Wrote ${path}`,
    `weights  ${formatBytes(bytes.before)} in float32 -> ${formatBytes(bytes.after)} in ${weights}`,
    `loss     ${formatLoss(loss.before)} -> ${formatLoss(loss.after)} nats per token (${change}), on ${tokens} tokens of ${text}`,
  ].join('\n')
}
