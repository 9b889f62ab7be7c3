import type { Command } from 'commander'
import { number, repeated } from './arguments.ts'
import { addEngineOptions, weightsOption } from './compute-options.ts'
import { dataOption, expertOption, fromOption, modelOption, noExpertOption } from './path-options.ts'

export function addWriterOptions(command: Command, standardThreads?: string): Command {
  command
    .addOption(weightsOption())
    .addOption(dataOption())
    .addOption(modelOption())
    .addOption(expertOption())
    .addOption(noExpertOption())
    .addOption(fromOption())
    .option('--variant <name>', 'Variant to load from the output of `murmur shrink` (default: the largest that fits)')
    .option('--latency <ms>', 'Load the largest variant that meets this latency limit per token', number(0.001))
    .option(
      '--borrow <invitation>',
      "Compute a run's later stages, or layers that do not fit in memory, at the `murmur lend` that printed this invitation, which can reconstruct the text; repeatable",
      repeated,
    )
    .option('--borrow-always', 'Offload layers even if the whole model fits')
  return addEngineOptions(command, standardThreads)
}
