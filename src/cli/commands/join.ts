import { existsSync } from 'node:fs'
import { join as joinPath } from 'node:path'
import { type Command, Option } from 'commander'
import { placeholderContent } from '../../compute/data/paths/placeholders.ts'
import { MurmurError, usage } from '../../core/errors.ts'
import { splitShardName } from '../../core/model/shard-layout.ts'
import { openGate } from '../../peer/connection/open-gate.ts'
import type { JoinInit } from '../../peer/launch.ts'
import { formatBytes, formatCount } from '../../tasks/format.ts'
import { directoryOfHost } from '../../tasks/latest-directory.ts'
import { invitationFromEnvironment } from '../../tasks/secrets.ts'
import { addEnergyOptions } from '../options/energy-options.ts'
import { addPeerOptions, type PeerOptions, peerInit } from '../options/peer-options.ts'
import { acceptExposureOption } from '../options/privacy-options.ts'
import { addStayOptions, ROUND_VARIABLE, type StayOptions } from '../options/round-options.ts'
import {
  addDashboardOption,
  addServeOption,
  addSharedTextOption,
  type DashboardOption,
  type ServeOption,
  type SharedTextOption,
} from '../options/server-options.ts'
import { type SettingOptions, setOption } from '../options/setting-options.ts'
import { askInvitation, terminalOf } from '../terminal/ask.ts'
import type { CommandContext } from '../terminal/context.ts'
import { pairs } from '../terminal/table.ts'
import { addCommand, type Runner } from './command.ts'

type JoinOptions = PeerOptions &
  DashboardOption &
  ServeOption &
  SharedTextOption &
  StayOptions &
  Pick<SettingOptions, 'set' | 'secure'>

type FoundRun = Parameters<NonNullable<JoinInit['onFound']>>[0]

const USUAL_DIRECTORY = joinPath('runs', 'murmuration')

export function addJoin(program: Command, run: Runner): void {
  const command = addCommand(program, {
    name: 'join',
    summary: 'Join a run by invitation and train',
    description:
      "Fetches the run's specification and current parameters from the swarm, then trains on this machine's data. Joining reads only files that you name: if the run trains on files, pass --data, and for a custom model --model. Stages and slices after the first need no data. Run the same command again to resume.",
    examples: [
      [
        "murmur join '/ip4/192.0.2.1/tcp/4001/p2p/12D3Koo...#5f0c...'",
        'Join with the invitation that `murmur start` printed',
      ],
      ["murmur join '/ip4/192.0.2.1/tcp/4001/p2p/12D3Koo...#5f0c...' --data texts/", 'Train on your own files'],
      [
        "murmur join '/ip4/192.0.2.1/tcp/4001/p2p/12D3Koo...#5f0c...' --stay --data inbox/ -d runs/plant",
        'Enrol once, and train in every round',
      ],
      [
        "murmur join '/ip4/192.0.2.1/tcp/4001/p2p/12D3Koo...#5f0c...' --model my-model.ts",
        'Join a run that trains a custom model, with your copy of its file',
      ],
    ],
  }).argument(
    '[invitation]',
    'What `murmur start` printed (default: MURMUR_INVITATION, the file that MURMUR_INVITATION_FILE names, or what you paste when asked)',
  )
  command.option('--secure', 'Refuse a run without secure aggregation').addOption(acceptExposureOption())
  command.addOption(setOption('How this site reads its own files, such as data.fields or data.hiddenRows; repeatable'))
  command.addOption(
    new Option('--no-train', 'Join without data or training, and hold the model for sites that are away').conflicts(
      'data validation model set privacy partition host ownText serve share hours mainsOnly cpuShare'.split(' '),
    ),
  )
  addSharedTextOption(addServeOption(addDashboardOption(addEnergyOptions(addPeerOptions(command)))))
  // `join --stay` repeats `program.args` for each round: this command's name and all that follows it.
  addStayOptions(command).action(
    run((context, options: JoinOptions, text?: string) => join(context, options, text, program)),
  )
}

async function join(
  context: CommandContext,
  options: JoinOptions,
  argument: string | undefined,
  program: Command,
): Promise<void> {
  const round = options.stay ? process.env[ROUND_VARIABLE] : undefined
  if (!options.stay && (options.run ?? options.keepRounds) !== undefined)
    throw usage('--run and --keep-rounds need --stay')
  const given = round ?? argument ?? invitationFromEnvironment()
  const pasted =
    given === undefined && (await mayAsk(context, options)) ? await askInvitation(terminalOf(process)) : undefined
  const text = given ?? pasted
  const { parseInvitation } = await import('../../run/access/invitation.ts')
  const { defaultJoinerDirectory } = await import('../../peer/rounds/joiner-directory.ts')
  if (options.stay && round === undefined) {
    const invitation = text === undefined ? undefined : parseInvitation(text)
    const directory =
      options.directory ?? (invitation?.run ? await defaultJoinerDirectory(invitation) : USUAL_DIRECTORY)
    const globals = ['json', 'quiet'].filter(flag => program.getOptionValue(flag)).map(flag => `--${flag}`)
    const args = [...globals, ...program.args]
    return await (await import('../sessions/stay.ts')).stay(context, options, { invitation, directory, args })
  }
  if (text === undefined) {
    const message =
      'Expected an invitation: as the argument, in MURMUR_INVITATION, or in the file that MURMUR_INVITATION_FILE names'
    throw new MurmurError({ code: 'USAGE', message })
  }
  if (options.shareText && !options.data)
    throw usage('`--share-text` needs `--data`: a joining peer shares only the files that you name')
  const { joinPeer } = await import('../../peer/launch.ts')
  const { showPeer } = await import('../sessions/peer-session.ts')
  const { readingOf, SITE_KEYS } = await import('../../tasks/data/reading-option.ts')
  const chosen = await (await import('../options/site-flags.ts')).chosenOptions(context, options, 'joiner')
  const reading = { ...readingOf(SITE_KEYS, options.set), redaction: chosen.redaction }
  const invitation = parseInvitation(text)
  const onFound = (found: FoundRun) => {
    context.output.event({ type: 'needs', ...found })
    context.output.line(needsText(found, options))
  }
  const onWaiting = (message: string): void => context.output.line(message)
  const moved = (argument ?? pasted) === undefined ? directoryOfHost : undefined
  const directory = (round && process.env.MURMUR_DIRECTORY) || (await defaultJoinerDirectory(invitation, moved))
  const admission = await openGate(options, context.signal)
  await showPeer(
    context,
    (hooks, webSockets) => {
      const init = { ...peerInit(options, directory, webSockets), reading, admission, ...hooks, onFound, onWaiting }
      return joinPeer(invitation, { ...init, chosen }, context.signal)
    },
    { ...options, isJoiner: true },
  )
}

/** Whether to ask for a missing invitation. A directory that is enrolled, or has the run's key, needs none to stay. */
async function mayAsk(
  { output }: CommandContext,
  { stay, directory = USUAL_DIRECTORY }: JoinOptions,
): Promise<boolean> {
  if (output.json || !stay) return !output.json
  const { isEnrolled } = await import('../../peer/rounds/enrolment.ts')
  const paths = (await import('../../run/checkpoint/run-directory.ts')).runPaths(directory)
  return !isEnrolled(paths) && !existsSync(paths.runKey)
}

/** Says what the user must bring to a run and what it costs, before training starts. */
function needsText({ run, name, data, model, models, parameters }: FoundRun, options: PeerOptions): string {
  if (options.train === false) return `Keeping run ${run} (${name}) without training`
  const text = placeholderContent(data.files) === 'examples' ? 'examples with answers' : 'text'
  const what = data.kind === 'text' ? text : 'labelled images'
  const size =
    parameters &&
    `, ${model.part ? `a ${model.part} of at most ` : ''}${formatCount(parameters.count)} parameters: ${formatBytes(parameters.fetchBytes)} to fetch`
  const source = data.files.length > 0 ? `your own files of ${what}: --data` : `${what} that ships with murmur`
  const first = model.part && splitShardName(model.part, 0)
  const mayHostFirst = options.host?.includes(first ?? '') ?? (options.data !== undefined || data.files.length === 0)
  const hasFiles = options.data !== undefined && data.files.length > 0
  const rows = pairs([
    ['data', first && !mayHostFirst ? `none, as only the hosts of ${first} read any` : hasFiles ? undefined : source],
    ['model', model.file === undefined ? `${model.kind}${size ?? ''}` : `your copy of ${model.file}: --model`],
    ...models.map(
      ({ key, file, bytes }) =>
        [
          key,
          `${file}: ${model.part ? "your stage's share of " : ''}${formatBytes(bytes)} to fetch, unless it is cached`,
        ] as const,
    ),
    ['memory', parameters && `${formatBytes(parameters.memoryBytes)}, and activations`],
  ])
  return [`Run ${run} (${name}) needs:`, ...rows.map(row => `  ${row}`)].join('\n')
}
