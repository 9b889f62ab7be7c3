import { existsSync, statSync } from 'node:fs'
import type { Command } from 'commander'
import { commandName } from '../../core/command-name.ts'
import { MurmurError } from '../../core/errors.ts'
import type { StartOptions } from '../../tasks/data/prepare-run.ts'
import { continuedDirectory } from '../../tasks/latest-directory.ts'
import type { RunSettings } from '../../tasks/options.ts'
import { readSecret } from '../../tasks/secrets.ts'
import { duration, peerId } from '../options/arguments.ts'
import { addressOption } from '../options/network-options.ts'
import { dataOption, modelOption, validationOption } from '../options/path-options.ts'
import { addMigrateOption } from '../options/peer-options.ts'
import { addRedactionOptions, shareModelOption, shareSettingsOption } from '../options/privacy-options.ts'
import { addStartOverOptions } from '../options/round-options.ts'
import { addSettingOptions, overridesOf, type SettingOptions, withSettings } from '../options/setting-options.ts'
import { noteReach } from '../results/reach-note.ts'
import type { CommandContext } from '../terminal/context.ts'
import { addCommand, type Runner } from './command.ts'

interface InviteOptions extends SettingOptions, Omit<StartOptions, keyof RunSettings> {
  address?: string[]
  expires?: number
  for?: string
  revoke?: string
  stay?: boolean
  migrate?: boolean
  shareModel?: boolean
  startOver?: boolean
  shareSettings?: boolean
}

const DEFAULT_DIRECTORY = 'runs/murmuration'

export function addInvite(program: Command, run: Runner): void {
  const command = addCommand(program, {
    name: 'invite',
    summary: 'Create or revoke invitations to a private run',
    description:
      'Prints an invitation, which can expire or be limited to one peer. Needs the run directory of the peer that started the run, whether or not that peer is running. Before the first start, pass --address and the run.yaml, settings, data and directory that `murmur start` will get.',
    examples: [
      ['murmur invite', 'Print an invitation to the run in runs/murmuration'],
      ['murmur invite runs/mine --expires 2h', 'Print an invitation that expires in two hours'],
      ['murmur invite run.yaml --address node1:4001', 'Invite to a run that will start on node1'],
      ['murmur invite --for 12D3Koo...', 'Invite one peer, whose `murmur identity` printed this id'],
      ['murmur invite runs/plant --stay --for 12D3Koo...', 'Enrol one site for all rounds'],
      ['murmur invite --revoke 12D3Koo...', "Revoke a peer's access, immediately and permanently"],
      ["murmur invite --revoke '/ip4/...#...'", 'Revoke an invitation, for everyone who joined with it'],
    ],
  })
    .argument('[run]', `Run directory, or the run.yaml of a run that has not started (default: ${DEFAULT_DIRECTORY})`)
    .option(
      '--expires <time>',
      'End access after this time, such as 30m, 2h or 7d, also for peers that have joined',
      duration,
    )
    .option('--for <peer id>', 'Limit the invitation to this peer', peerId)
    .option('--stay', 'Invite to all rounds, for `murmur join --stay`')
    .option('--revoke <who>', 'Revoke a peer by its name or id, or an invitation by its text or serial number')
    .addOption(
      addressOption(
        '--address <multiaddr...>',
        'Peers or bootstrap nodes to join through; host:port is enough (default: this peer and some members)',
      ),
    )
    .option('-d, --directory <path>', 'Directory in which the run will start (default: below runs/)')
    .addOption(dataOption())
    .addOption(validationOption())
    .addOption(modelOption())
    .addOption(shareModelOption())
    .addOption(shareSettingsOption())
  addSettingOptions(addRedactionOptions(addMigrateOption(addStartOverOptions(command)))).action(run(invite))
}

async function invite(context: CommandContext, options: InviteOptions, path: string | undefined): Promise<void> {
  const place = path ?? options.directory ?? DEFAULT_DIRECTORY
  if (options.revoke !== undefined) {
    const { removeSite } = await import('../sessions/steer.ts')
    return await removeSite(context, { directory: place }, options.revoke)
  }
  const addresses = options.address && (await checked(options.address))
  const isPlanned = existsSync(place) ? !statSync(place).isDirectory() : addresses !== undefined
  const hasSettings = overridesOf(options).length > 0 || options.data !== undefined
  const directory =
    isPlanned || hasSettings ? await createPlannedRun(context, options, path) : await continuedDirectory(context, place)
  const { output, clock } = context
  const { invite } = await import('../../peer/rounds/invite.ts')
  const expires = options.expires && Math.ceil(clock.date() / 1000) + options.expires
  const made = await invite(directory, { expires, peer: options.for, addresses, stay: options.stay })
  output.result({ ...made, expires: expires ?? null, for: options.for ?? null }, () => made.invitation)
  const end = expires && new Date(expires * 1000).toISOString().slice(0, 16).replace('T', ' ')
  output.line(
    `For ${options.for ?? 'anyone who has it'}, ${end ? `until ${end} UTC` : 'with no expiry'}. To revoke it: ${commandName()} invite ${directory} --revoke ${made.serial}`,
  )
  noteReach(output, made.invitation)
}

async function checked(addresses: string[]): Promise<string[]> {
  const { parseDialAddress } = await import('../../network/libp2p/addresses.ts')
  if (addresses.length === 0) throw addressNeeded()
  for (const address of addresses) parseDialAddress(address)
  return addresses
}

/** Creates the directory of a run that has not started, as `murmur start` would. @returns the directory's path */
async function createPlannedRun(
  context: CommandContext,
  options: InviteOptions,
  path: string | undefined,
): Promise<string> {
  if (!options.address) throw addressNeeded()
  const { prepareStart } = await import('../../tasks/data/prepare-run.ts')
  const { createRun } = await import('../../peer/launch.ts')
  const { identified, own } = await prepareStart(context, path, withSettings(options), readSecret('MURMUR_RUN_KEY'))
  const { migrate, shareModel, shareSettings, startOver, redact } = options
  return await createRun(
    identified,
    { ...own, migrate, shareModel, shareSettings, startOver, keepsDetails: redact === false },
    context.signal,
  )
}

function addressNeeded(): MurmurError {
  const message =
    'Expected --address with the host:port of a peer or bootstrap node, or the directory of a run that has started'
  return new MurmurError({ code: 'USAGE', message })
}
