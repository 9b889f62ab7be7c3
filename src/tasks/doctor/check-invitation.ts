import { MurmurError } from '../../core/errors.ts'
import { fromUrl } from '../../network/url-address.ts'
import { parseInvitation } from '../../run/access/invitation.ts'
import type { TaskContext } from '../context.ts'
import { type AddressReport, examineAddress, examineInvitation, type MemberReport } from './examine-invitation.ts'
import { explainAddress, explainInvitation } from './explain-invitation.ts'
import type { Finding } from './finding.ts'

interface InvitationCheck {
  reachable: boolean
  addresses: AddressReport[]
  member: MemberReport | null
  findings: Finding[]
  /** The error with which `join` would fail. */
  failure?: MurmurError
}

/** Tries an invitation, or the URL of a peer, step by step. */
export async function checkInvitation({ output, signal }: TaskContext, text: string): Promise<InvitationCheck> {
  const address = fromUrl(text)
  if (address !== text) {
    const report = await examineAddress(address, signal)
    const check = {
      reachable: !report.problem,
      addresses: [report],
      member: null,
      findings: [explainAddress(report, [], false)],
    }
    const message = `The connection failed at the ${report.step} step`
    return report.problem ? { ...check, failure: new MurmurError({ code: 'PEER_UNREACHABLE', message }) } : check
  }
  const invitation = parseInvitation(text)
  output.line('Trying the invitation, which can take half a minute')
  const { addresses, member } = await examineInvitation(invitation, signal)
  const findings = explainInvitation({ addresses, member })
  if (member instanceof MurmurError) return { reachable: false, addresses, member: null, findings, failure: member }
  return { reachable: true, addresses, member, findings }
}
