import { dirname } from 'node:path'
import type { Command } from 'commander'
import { integer } from '../arguments.ts'
import { addCommand, type CommandContext, type Runner } from '../command.ts'
import { fetchData } from '../data/fetch-data.ts'
import { fetchModels } from '../fetch-models.ts'
import { addRedactionOptions, type RedactionOptions, redactionOf } from '../redaction-options.ts'
import { baseOption, overridesOf, type SettingOptions, setOption } from '../setting-options.ts'

interface DataOptions extends SettingOptions, RedactionOptions {
  run?: string
  show: number
}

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
  const paths = await fetchData(context, named)
  const { output, signal } = context
  const { loadSpecification } = await import('../../run/specification/load.ts')
  const { locateFiles } = await import('../../run/specification/locate-files.ts')
  const { identifyContents } = await import('../../run/opening/identify-files.ts')
  const { showTokenising } = await import('../progress/tokenising.ts')
  const { reportData } = await import('../data/data-report.ts')
  const { dataText } = await import('../data/data-text.ts')
  const { readRedaction } = await import('../../run/own-data/data-record.ts')
  const { withRemembered } = await import('../../run/own-data/site-data.ts')
  const redaction = await redactionOf(options)
  const overrides = overridesOf(options)
  const { specification: written } = await loadSpecification(options.run, { overrides, data: paths })
  const given = locateFiles(written, { path: options.run, overrides, data: paths }, output)
  const specification = await identifyContents(
    await fetchModels(context, given, { path: options.run, overrides }),
    '.',
    signal,
  )
  const hasModel = options.run !== undefined || overrides.some(({ key }) => !key.startsWith('data'))
  const { isInRunDirectory } = await import('../../run/checkpoint/run-directory.ts')
  const isOwn =
    !(options.run && isInRunDirectory(options.run)) || overrides.some(({ key }) => key.startsWith('data.fields'))
  const ownFields = isOwn && given.data.kind === 'text' ? given.data.fields : undefined
  const remembered =
    options.run && isInRunDirectory(options.run) ? await readRedaction(dirname(options.run)) : undefined
  const { reading } = withRemembered({ reading: { redaction } }, { reading: { redaction: remembered } })
  const report = await showTokenising(output, onProgress =>
    reportData(specification, { data: paths, reading, show: options.show, hasModel, ownFields, signal, onProgress }),
  )
  output.result(report, () => dataText(report, output.paint))
}
