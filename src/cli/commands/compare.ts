import { type Command, Option } from 'commander'
import { weightFormats } from '../../compute/decoder/weight-format.ts'
import { commandName } from '../../core/command-name.ts'
import type { ArmOptions } from '../../tasks/compare/run-arms.ts'
import { integer } from '../options/arguments.ts'
import { addComputeOptions } from '../options/compute-options.ts'
import type { CommandContext } from '../terminal/context.ts'
import { addCommand, type Runner } from './command.ts'

export function addCompare(program: Command, run: Runner): void {
  const command = addCommand(program, {
    name: 'compare',
    summary: 'Compare a joint fine-tuning with training alone at this site',
    description:
      "Trains two more models with the run's settings: one on this site's data alone, and a personal one, which is the run's result tuned briefly on that data. Then it scores them, the base and the result on the same held-out examples. It needs no network, and the same command resumes.",
    examples: [
      ['murmur compare runs/lab-a', "Compare on the run's validation data"],
      ['murmur compare runs/lab-a --data test.jsonl', 'Compare on a test set'],
    ],
  })
    .argument('<run>', "This site's directory of a finished run")
    .option('--data <path...>', "Test examples (default: the run's validation data)")
    .option(
      '--answers <n>',
      'Answers to generate and score with chrF, their character overlap with the reference (default: 200 if answers are long, else none)',
      integer(0),
    )
    .option('--start <adapter>', 'Adapter that the run began with (default: the previous round, or the base)')
    .addOption(
      new Option('--weights <format>', 'Precision of the weights for scoring, as in `evaluate`').choices(weightFormats),
    )
  addComputeOptions(command).action(run(compare))
}

async function compare(context: CommandContext, options: ArmOptions, given: string): Promise<void> {
  const path = await (await import('../../run/checkpoint/continued-run.ts')).chosenRun(given)
  await (await import('../../run/checkpoint/stored-rounds.ts')).refuseUndone(given)
  const { runArms } = await import('../../tasks/compare/run-arms.ts')
  const { armLegend, armTables } = await import('../../tasks/compare/arm-comparison.ts')
  const { armPath } = await import('../../tasks/compare/arm-store.ts')
  const { SHARED_ROWS } = await import('../../tasks/facts/report-text.ts')
  const { table } = await import('../terminal/table.ts')
  const arms = await runArms(context, path, options)
  const paths = { alone: armPath(path, 'alone'), together: given, personal: armPath(path, 'personal') }
  context.output.result({ ...arms, paths }, () =>
    [
      ...armTables(arms).flatMap(({ heading, titles, rows }) => [heading, ...table(titles, rows), '']),
      armLegend(arms),
      `\`${commandName()} serve\` and \`export\` take ${paths.alone} and ${paths.personal} like any run.`,
      ...arms.notes,
      SHARED_ROWS,
      '',
      arms.advice,
    ].join('\n'),
  )
}
