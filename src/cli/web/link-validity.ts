import { followFile } from '../../core/follow-file.ts'
import { admittedBy } from '../../network/access/credential.ts'
import { exclusionOf } from '../../network/access/revocations.ts'
import { isExpired } from '../../network/access/ticket.ts'
import { parseInvitation } from '../../run/access/invitation.ts'
import { readRevocations } from '../../run/access/run-key.ts'
import { runPaths } from '../../run/checkpoint/run-directory.ts'
import type { CommandContext } from '../command.ts'

/**
 * Watches what `murmur invite` and `murmur remove` revoke, until `resources` are disposed of.
 * @param directory the run directory
 * @returns a function that tells whether the invitation still holds, and with it the link with which browsers join
 */
export async function followInvitation(
  { clock }: Pick<CommandContext, 'clock'>,
  invitation: string,
  directory: string,
  resources: AsyncDisposableStack,
): Promise<() => boolean> {
  const { ticket } = parseInvitation(invitation)
  if (!ticket) return () => true
  const paths = runPaths(directory)
  let revocations = await readRevocations(paths)
  const read = async () => {
    revocations = await readRevocations(paths)
  }
  const stopped = new AbortController()
  resources.defer(() => stopped.abort())
  void followFile(clock, paths.revocations, read, stopped.signal)
  return () => !exclusionOf(revocations?.revoked, '', admittedBy(ticket)) && !isExpired(ticket, clock.date())
}
