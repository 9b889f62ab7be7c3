import { MurmurError } from '../../core/errors.ts'
import { fromUrl } from '../../network/url-address.ts'
import { parseInvitation } from '../../run/access/invitation.ts'
import type { CommandContext } from '../command.ts'
import { examineAddress, examineInvitation } from './examine-invitation.ts'
import { explainAddress, explainInvitation } from './explain-invitation.ts'
import type { Finding } from './finding.ts'

/** Runs `murmur doctor <invitation or URL>`. @throws MurmurError as `join` would, after printing the findings */
export async function checkInvitation(
  { output, signal }: CommandContext,
  text: string,
  render: (findings: readonly Finding[]) => string,
): Promise<void> {
  const address = fromUrl(text)
  if (address !== text) {
    const report = await examineAddress(address, signal)
    const findings = [explainAddress(report, [], false)]
    output.result({ reachable: !report.problem, addresses: [report], member: null, findings }, () => render(findings))
    if (!report.problem) return
    throw new MurmurError({ code: 'PEER_UNREACHABLE', message: `The connection failed at the ${report.step} step` })
  }
  const invitation = parseInvitation(text)
  output.line('Trying the invitation, which can take half a minute')
  const { addresses, member } = await examineInvitation(invitation, signal)
  const findings = explainInvitation({ addresses, member })
  const reachable = !(member instanceof MurmurError)
  output.result({ reachable, addresses, member: reachable ? member : null, findings }, () => render(findings))
  if (!reachable) throw member
}
