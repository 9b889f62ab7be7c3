import { type Command, Option } from 'commander'
import { integer } from './arguments.ts'
import { shareSettingsOption } from './privacy-options.ts'

/** The options of the organizer of a round, which is one run in a series that enrolled sites train. */
export interface LeadOptions {
  trial?: boolean
  startOver?: boolean
  minSites?: number
  waitForLinks?: boolean
  keepRounds?: number
}

export interface StayOptions extends Pick<LeadOptions, 'keepRounds'> {
  stay?: boolean
  run?: string
}

/** `join --stay` starts itself again for each round, with that round's invitation in this variable. */
export const ROUND_VARIABLE = 'MURMUR_ROUND_INVITATION'

const keepRoundsOption = (): Option =>
  new Option(
    '--keep-rounds <n>',
    'Earlier rounds to keep on disk, in a run whose sites have joined with --stay (default: 13)',
  ).argParser(integer(1))

export const addStartOverOptions = (command: Command): Command =>
  command
    .option('--start-over', 'Begin a round from the untrained model, with the same directory, key and sites')
    .option('--no-start-over', "Go on from the directory's model, although the learning rate changes")

export function addLeadOptions(command: Command): Command {
  return addStartOverOptions(command)
    .option(
      '--min-sites <n>',
      'Call the round off unless at least n sites join within --wait-timeout, and at least n finish it',
      integer(1),
    )
    .option('--wait-for-links', 'Go on although slow links make the run very long; asked at a terminal')
    .option('--trial', "Do not use this round's model until `murmur adopt` chooses it")
    .addOption(shareSettingsOption())
    .addOption(keepRoundsOption())
}

export function addStayOptions(command: Command): Command {
  return command
    .addOption(
      new Option(
        '--stay',
        'Enrol this site: keep running, and join every round that the organizer announces',
      ).conflicts(['train', 'serve', 'share', 'cors', 'web', 'shareText']),
    )
    .option(
      '--run <command>',
      'With --stay: the command that runs your PyTorch script in each round, with MURMUR_INVITATION and MURMUR_DIRECTORY in its environment',
    )
    .addOption(keepRoundsOption())
}
