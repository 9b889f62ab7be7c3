import type { Command } from 'commander'
import { duration, peerId } from '../arguments.ts'
import { addCommand, type CommandContext, commandName, type Runner } from '../command.ts'
import { noteReach } from '../reach-note.ts'

interface InviteOptions {
  expires?: number
  for?: string
  revoke?: string
}

const DEFAULT_DIRECTORY = 'runs/murmuration'

export function addInvite(program: Command, run: Runner): void {
  addCommand(program, {
    name: 'invite',
    summary: 'Invite others to a private run, or exclude them',
    description:
      'Prints an invitation, with an expiry or for one peer if you like. Needs the run directory of the peer that started the run; it may be running. Members check invitations without it.',
    examples: [
      ['murmur invite', 'Invite everybody who gets the printed line to the run in runs/murmuration'],
      ['murmur invite runs/mine --expires 2h', 'The same, for two hours'],
      ['murmur invite --for 12D3Koo...', 'Invite one peer, whose `murmur identity` printed this id'],
      ['murmur invite --revoke 12D3Koo...', 'Exclude a peer, at once and for good'],
      ["murmur invite --revoke '/ip4/...#...'", 'Exclude all who came with an invitation'],
    ],
  })
    .argument('[run]', `Run directory (default: ${DEFAULT_DIRECTORY})`)
    .option('--expires <time>', 'End of the access of all who come with it: 30m, 2h or 7d from now', duration)
    .option('--for <peer id>', 'The only peer that can use it', peerId)
    .option('--revoke <who>', 'Exclude a peer by its id, or all who came with an invitation, by that or its serial')
    .action(run(invite))
}

async function invite(context: CommandContext, options: InviteOptions, directory = DEFAULT_DIRECTORY): Promise<void> {
  if (options.revoke !== undefined) return await revoke(context, directory, options.revoke)
  const { output, clock } = context
  const { invite } = await import('../../peer/joining/invite.ts')
  const expires = options.expires && Math.ceil(clock.date() / 1000) + options.expires
  const made = await invite(directory, { expires, peer: options.for })
  output.result({ ...made, expires: expires ?? null, for: options.for ?? null }, () => made.invitation)
  const end = expires && new Date(expires * 1000).toISOString().slice(0, 16).replace('T', ' ')
  output.line(
    `For ${options.for ?? 'everybody who has it'}, ${end ? `until ${end} UTC` : 'without an end'}. To exclude who came with it: ${commandName()} invite ${directory} --revoke ${made.serial}`,
  )
  noteReach(output, made.invitation)
}

async function revoke({ output }: CommandContext, directory: string, text: string): Promise<void> {
  const { excludeFromRun } = await import('../../peer/joining/invite.ts')
  const { parseRevocable } = await import('../../peer/joining/invitation.ts')
  const who = parseRevocable(text)
  await excludeFromRun(directory, who)
  output.result({ revoked: who }, () => `Revoked ${who}`)
  output.line('The peer of this directory tells the others within a second, or when it starts.')
}
