import { MurmurError } from '../../core/errors.ts'
import { parseInvitation } from '../../peer/joining/invitation.ts'
import type { CommandContext } from '../command.ts'
import { examineInvitation } from './examine-invitation.ts'
import { explainInvitation } from './explain-invitation.ts'
import type { Finding } from './finding.ts'

/** `murmur doctor <invitation>`. @throws MurmurError as `join` would, after printing the findings */
export async function checkInvitation(
  { output, signal }: CommandContext,
  text: string,
  render: (findings: readonly Finding[]) => string,
): Promise<void> {
  const invitation = parseInvitation(text)
  output.line('Trying the invitation, which can take half a minute')
  const { addresses, member } = await examineInvitation(invitation, signal)
  const findings = explainInvitation({ addresses, member })
  const reachable = !(member instanceof MurmurError)
  output.result({ reachable, addresses, member: reachable ? member : null, findings }, () => render(findings))
  if (!reachable) throw member
}
