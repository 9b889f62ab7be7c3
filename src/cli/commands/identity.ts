import { existsSync } from 'node:fs'
import type { Command } from 'commander'
import type { CommandContext } from '../terminal/context.ts'
import { addCommand, type Runner } from './command.ts'

export function addIdentity(program: Command, run: Runner): void {
  addCommand(program, {
    name: 'identity',
    summary: "Show a peer's id, or give it a new one",
    description:
      "A peer's id is stored in its run directory, which is created if missing. Send the id to someone who wants to invite only you, with `murmur invite --for`. --rotate deletes the old key and keeps the training progress; invitations made for the old id stop working.",
    examples: [
      ['murmur identity runs/guest', 'Print the id for your inviter; then join with --directory runs/guest'],
      ['murmur identity runs/murmuration --rotate', 'Replace the id and its private key'],
    ],
  })
    .argument('[run]', 'Run directory', 'runs/murmuration')
    .option('--rotate', 'Replace the key, which gives the peer a new id')
    .action(run(identity))
}

async function identity({ output }: CommandContext, { rotate }: { rotate?: boolean }, path: string): Promise<void> {
  const { openRunDirectory, runPaths } = await import('../../run/checkpoint/run-directory.ts')
  const { loadIdentity, peerIdOf, replaceIdentity } = await import('../../network/libp2p/identity.ts')
  const { identity: file } = runPaths(path)
  const isRead = !rotate && existsSync(file) // without the lock, which a running peer holds
  const directory = isRead ? undefined : await openRunDirectory(path)
  try {
    const peer = peerIdOf(await (rotate ? replaceIdentity(file) : loadIdentity(file)))
    output.result({ peer }, () => peer)
  } finally {
    await directory?.close()
  }
}
