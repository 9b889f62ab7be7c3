import type { Command } from 'commander'
import { integer } from '../arguments.ts'
import { addCommand, type CommandContext, type Runner } from '../command.ts'
import type { PreviewOptions } from '../data/preview-data.ts'
import { addRedactionOptions } from '../redaction-options.ts'
import { baseOption, type SettingOptions, setOption, withSettings } from '../setting-options.ts'
import type { RunSettings } from '../task-options.ts'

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
  const { previewData } = await import('../data/preview-data.ts')
  const { dataText } = await import('../data/data-text.ts')
  const report = await previewData(context, named, withSettings(options))
  context.output.result(report, () => dataText(report, context.output.paint))
}
