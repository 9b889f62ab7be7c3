import type { Command } from 'commander'
import type { UseOptions } from '../../tasks/rounds/use-round.ts'
import { integer } from '../options/arguments.ts'
import { fixedValidationOption } from '../options/path-options.ts'
import type { CommandContext } from '../terminal/context.ts'
import { addCommand, type Runner } from './command.ts'

const DEFAULT_DIRECTORY = 'runs/murmuration'

/** Adds `accept`, `adopt` and `use`: the commands for rounds, a series of runs that the same sites train one by one. */
export function addRounds(program: Command, run: Runner): void {
  addCommand(program, {
    name: 'accept',
    summary: 'Agree to the settings that this site has refused',
    description:
      "A site refuses a round that protects its data less, or uses it differently, than the settings that it first joined with. With --stay, it also stays out for personal details that its --no-redact did not cover. `murmur status` or the site's log shows the difference. After this command, repeat `murmur join`; a site with --stay joins by itself.",
    examples: [['murmur accept runs/plant', 'Agree to what the site in runs/plant last refused']],
  })
    .argument('<directory>', "This site's run directory")
    .action(run(accept))
  addCommand(program, {
    name: 'adopt',
    summary: "Make a finished round's model the current one at all sites",
    description:
      "Chooses among rounds that were started with --trial, or goes back after a bad round; 0 undoes all rounds. The next round starts from this model and its settings. Sites that joined with --stay get an order signed with the run's key. Each serves the model unless it fails the check on that site's validation data.",
    examples: [['murmur adopt 3 -d runs/plant', 'Go on from the model of round 3']],
  })
    .argument('<round>', 'Number of the round, which `murmur status` lists, or 0', integer(0))
    .option('-d, --directory <path>', "Run directory with the run's key", DEFAULT_DIRECTORY)
    .action(run(adopt))
  addCommand(program, {
    name: 'use',
    summary: 'Choose the round that this site serves',
    description:
      '`murmur serve --follow` changes to that round within seconds. To update another server, give --hook a command, which runs with MURMUR_MODEL, MURMUR_ROUND and MURMUR_MODEL_HASH in its environment.',
    examples: [
      ['murmur use 2 -d runs/plant', 'Go back to the model of round 2'],
      [
        'murmur use --follow --hook ./reload.sh -d runs/plant',
        'Hand each round that passes the check to vLLM or Ollama',
      ],
    ],
  })
    .argument('[round]', 'Number of the round, which `murmur status` lists', integer(1))
    .option('-d, --directory <path>', "This site's run directory", DEFAULT_DIRECTORY)
    .option('--follow', 'Keep running, and call --hook whenever this site is to serve another model')
    .option('--hook <command>', 'Your command that exports the model and reloads your server')
    .addOption(fixedValidationOption())
    .action(run(use))
}

async function accept({ output }: CommandContext, _: object, directory: string): Promise<void> {
  const { acceptTerms, objectionText, readTerms } = await import('../../peer/rounds/terms.ts')
  const { acceptPending } = await import('../../run/own-data/consent-record.ts')
  const details = await acceptPending(directory)
  const accepted = details && !(await readTerms(directory)).refused ? [] : await acceptTerms(directory)
  const texts = [...accepted.map(objectionText), ...(details ? [`training without placeholders. ${details}`] : [])]
  output.result({ accepted, details }, () => `Accepted ${texts.join(', and ')}`)
}

async function adopt(
  { output, signal }: CommandContext,
  { directory }: { directory: string },
  round: number,
): Promise<void> {
  const { adoptRound } = await import('../../peer/rounds/organize.ts')
  const { runPaths } = await import('../../run/checkpoint/run-directory.ts')
  const { latestDirectory } = await import('../../run/checkpoint/continued-run.ts')
  // Changed settings may have continued the last round in another directory, from which the next one would start.
  const told = await adoptRound(runPaths(round === 0 ? await latestDirectory(directory) : directory), round, signal)
  const start = round === 0 ? 'the untrained model' : `the model of round ${round}`
  output.result({ adopted: round, told: told ?? null }, () => `The next round starts from ${start}`)
  if (told === undefined) output.line('No site is enrolled here, so the others get it with the next round.')
  else
    output.line(
      `Told ${told} enrolled ${told === 1 ? 'site' : 'sites'}. Others hear it from any member, or with the next round.`,
    )
}

async function use(context: CommandContext, options: UseOptions, round: number | undefined): Promise<void> {
  const { useRound } = await import('../../tasks/rounds/use-round.ts')
  const { roundText } = await import('../../tasks/rounds/follow-rounds.ts')
  await useRound(context, options, round, chosen => {
    const text = `Servers with --follow now take ${roundText(chosen)}, until another round finishes`
    context.output.result({ round, model: chosen.model }, () => text)
  })
}
