import type { Command } from 'commander'
import type { PreviewOptions } from '../../tasks/data/preview-data.ts'
import type { RunSettings } from '../../tasks/options.ts'
import { integer } from '../options/arguments.ts'
import { addRedactionOptions } from '../options/privacy-options.ts'
import { baseOption, type SettingOptions, setOption, withSettings } from '../options/setting-options.ts'
import type { CommandContext } from '../terminal/context.ts'
import { addCommand, type Runner } from './command.ts'

type DataOptions = SettingOptions & Omit<PreviewOptions, keyof RunSettings>

export function addData(program: Command, run: Runner): void {
  const command = addCommand(program, {
    name: 'data',
    summary: 'Preview the data that a run would train on',
    description:
      'Reads the files exactly as training does, and prints their formats, counts and lengths, what is skipped, where personal details are, and a few examples with the trained tokens marked. Without --base or --run, tokens are bytes, there is no chat template, and no example is skipped for its length.',
    examples: [
      [
        'murmur data support.jsonl --base HuggingFaceTB/SmolLM2-135M-Instruct',
        "Check conversations with the base's chat template",
      ],
      ["murmur data train.csv --set 'data.fields={prompt: text, completion: category}'", 'Name the columns of a table'],
      ['murmur data support.jsonl --redact', 'See the examples with placeholders for personal details'],
      ['murmur data texts/ --run run.yaml', 'Use the tokenizer and context of a run'],
    ],
  })
    .argument('<paths...>', 'Files, folders, globs and hf://datasets/owner/name')
    .addOption(baseOption())
    .option('--run <run.yaml>', 'Run specification whose settings apply')
    .addOption(setOption('Any key of run.yaml, such as data.system=Classify.; repeatable'))
    .option('--show <n>', 'Examples to print', integer(0, 1000), 3)
  addRedactionOptions(command).action(run(data))
}

async function data(context: CommandContext, options: DataOptions, named: string[]): Promise<void> {
  const { previewData } = await import('../../tasks/data/preview-data.ts')
  const { dataText } = await import('../results/data-text.ts')
  const report = await previewData(context, named, withSettings(options))
  context.output.result(report, () => dataText(report, context.output.paint))
}
