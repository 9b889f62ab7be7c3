import { availableParallelism } from 'node:os'
import { type Command, Option } from 'commander'
import { weightFormats } from '../../compute/decoder/weight-format.ts'
import { backendChoices, precisions } from '../../compute/engine/engine.ts'
import { bytes, integer } from './arguments.ts'

/** The largest value of --threads. With many more threads than cores, one step can take minutes. */
export const MOST_THREADS = 4 * availableParallelism()

export function addEngineOptions(command: Command, standardThreads = '1'): Command {
  return command
    .addOption(
      new Option(
        '--backend <name>',
        'Compute backend; auto picks the best that works (see `murmur doctor`); pytorch runs pretrained models with transformers',
      )
        .choices(backendChoices)
        .default('auto'),
    )
    .option('--threads <n>', `Compute threads (default: ${standardThreads})`, integer(1, MOST_THREADS))
    .option('--strict', 'Fail instead of falling back to a slower backend when a model cannot be traced')
}

/** Returns the --weights option of the commands that generate text. */
export const weightsOption = () =>
  new Option(
    '--weights <format>',
    'Precision of the weights in memory; float32 is exact, but slower and larger (default: int8 where the model supports it, else float32)',
  ).choices(weightFormats)

export function addComputeOptions(command: Command): Command {
  return addEngineOptions(command, "this machine's cores, shared with its other peers")
    .addOption(
      new Option(
        '--precision <kind>',
        'Precision; mixed computes products and convolutions in float16 (webgpu, cuda) or 16 bits (pytorch, where GPUs default to it)',
      )
        .choices(precisions)
        .default('float32'),
    )
    .option('--micro-batches <n>', 'Split each batch into n smaller ones to save memory', integer(1), 1)
    .option(
      '--memory <size>',
      'Memory limit, such as 8GB: of the whole process when fine-tuning, else of parameters, gradients and optimizer state',
      bytes,
    )
}
