import { existsSync, statSync } from 'node:fs'
import type { Command } from 'commander'
import { MurmurError } from '../../core/errors.ts'
import { addressOption } from '../address-option.ts'
import { duration, peerId } from '../arguments.ts'
import { addCommand, type CommandContext, commandName, type Runner } from '../command.ts'
import { dataOption, modelOption, validationOption } from '../path-options.ts'
import type { StartOptions } from '../prepare-run.ts'
import { noteReach } from '../reach-note.ts'
import { addSettingOptions, overridesOf } from '../setting-options.ts'

interface InviteOptions extends StartOptions {
  address?: string[]
  expires?: number
  for?: string
  revoke?: string
}

const DEFAULT_DIRECTORY = 'runs/murmuration'

export function addInvite(program: Command, run: Runner): void {
  const command = addCommand(program, {
    name: 'invite',
    summary: 'Invite others to a private run, or exclude them',
    description:
      'Prints an invitation, with an expiry or for one peer if you like. Needs the run directory of the peer that started the run; it may be running. Members check invitations without it. Before the first start, pass --address and the run.yaml, settings, data and directory that `murmur start` will get.',
    examples: [
      ['murmur invite', 'Invite everybody who gets the printed line to the run in runs/murmuration'],
      ['murmur invite runs/mine --expires 2h', 'The same, for two hours'],
      ['murmur invite run.yaml --address node1:4001', 'Invite to a run that will start on node1'],
      ['murmur invite --for 12D3Koo...', 'Invite one peer, whose `murmur identity` printed this id'],
      ['murmur invite --revoke 12D3Koo...', 'Exclude a peer, at once and for good'],
      ["murmur invite --revoke '/ip4/...#...'", 'Exclude all who came with an invitation'],
    ],
  })
    .argument('[run]', `Run directory, or the run.yaml of a run that has not started (default: ${DEFAULT_DIRECTORY})`)
    .option('--expires <time>', 'End of the access of all who come with it: 30m, 2h or 7d from now', duration)
    .option('--for <peer id>', 'The only peer that can use it', peerId)
    .option('--revoke <who>', 'Exclude a peer by its id, or all who came with an invitation, by that or its serial')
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
  addSettingOptions(command).action(run(invite))
}

async function invite(context: CommandContext, options: InviteOptions, path: string | undefined): Promise<void> {
  const place = path ?? options.directory ?? DEFAULT_DIRECTORY
  if (options.revoke !== undefined) return await revoke(context, place, options.revoke)
  const addresses = options.address && (await checked(options.address))
  const isPlanned = existsSync(place) ? !statSync(place).isDirectory() : addresses !== undefined
  const hasSettings = overridesOf(options).length > 0 || options.data !== undefined
  const directory = isPlanned || hasSettings ? await createPlannedRun(context, options, path) : place
  const { output, clock } = context
  const { invite } = await import('../../peer/joining/invite.ts')
  const expires = options.expires && Math.ceil(clock.date() / 1000) + options.expires
  const made = await invite(directory, { expires, peer: options.for, addresses })
  output.result({ ...made, expires: expires ?? null, for: options.for ?? null }, () => made.invitation)
  const end = expires && new Date(expires * 1000).toISOString().slice(0, 16).replace('T', ' ')
  output.line(
    `For ${options.for ?? 'everybody who has it'}, ${end ? `until ${end} UTC` : 'without an end'}. To exclude who came with it: ${commandName()} invite ${directory} --revoke ${made.serial}`,
  )
  noteReach(output, made.invitation)
}

async function checked(addresses: string[]): Promise<string[]> {
  const { parseDialAddress } = await import('../../network/libp2p/addresses.ts')
  if (addresses.length === 0) throw addressNeeded()
  for (const address of addresses) parseDialAddress(address)
  return addresses
}

/** @returns its directory */
async function createPlannedRun(
  context: CommandContext,
  options: InviteOptions,
  path: string | undefined,
): Promise<string> {
  if (!options.address) throw addressNeeded()
  const { prepareStart } = await import('../prepare-run.ts')
  const { createRun } = await import('../../peer/launch.ts')
  const { identified, own } = await prepareStart(context, path, options)
  return await createRun(identified, own, context.signal)
}

function addressNeeded(): MurmurError {
  const message =
    'Expected --address with the host:port of a peer or bootstrap node, or the directory of a run that has started'
  return new MurmurError({ code: 'USAGE', message })
}

async function revoke({ output }: CommandContext, directory: string, text: string): Promise<void> {
  const { excludeFromRun } = await import('../../peer/joining/invite.ts')
  const { parseRevocable } = await import('../../peer/joining/invitation.ts')
  const who = parseRevocable(text)
  await excludeFromRun(directory, who)
  output.result({ revoked: who }, () => `Revoked ${who}`)
  output.line('The peer of this directory tells the others within a second, or when it starts.')
}
