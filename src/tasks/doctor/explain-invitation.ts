import { MurmurError } from '../../core/errors.ts'
import { reachOf, relaysOf } from '../../network/reach.ts'
import { printable, shortPeer } from '../format.ts'
import type { AddressReport, InvitationReport, MemberReport } from './examine-invitation.ts'
import type { Finding } from './finding.ts'

const FORWARD = 'forward a TCP port to either peer and --announce it'
const SET_PROXY = 'if this network requires a proxy, set HTTPS_PROXY'
const ASK_AGAIN = 'ask a running member for its invitation'

const OBSTACLES: Record<NonNullable<MemberReport['obstacle']>, Pick<Finding, 'found' | 'remedy'>> = {
  library: {
    found: 'relayed: node-datachannel does not load on this machine',
    remedy: `run \`murmur doctor\` for the cause, or ${FORWARD}`,
  },
  proxy: { found: 'relayed, as is usual behind a proxy' },
  front: {
    found: 'relayed over HTTPS',
    remedy:
      'training works through the relay; a direct path needs UDP on both sides, and a relay that also announces its own port',
  },
  stun: {
    found: 'relayed: the relay does not answer over UDP',
    remedy: `allow outgoing UDP here and open the relay's port for UDP too, or ${FORWARD}`,
  },
  nat: {
    found: 'relayed: UDP works here, so probably one side has a symmetric NAT, or the other blocks UDP',
    remedy: `training works through the relay; to avoid it, ${FORWARD}`,
  },
}

/** The report in plain words, with what to change. */
export function explainInvitation({ addresses, member }: InvitationReport): Finding[] {
  const isReached = !(member instanceof MurmurError)
  const findings = addresses.map(each => explainAddress(each, addresses, isReached))
  if (isReached) findings.push(...explainMember(member))
  return findings.map(finding => ({ ...finding, found: printable(finding.found) }))
}

export function explainAddress(
  { address, problem, step = 'peer', remedy }: AddressReport,
  all: readonly AddressReport[],
  isReached: boolean,
): Finding {
  const [relay] = relaysOf(address)
  const host = address.replace(/\/p2p\/.*/, '')
  const subject = relay ? `peer ${shortPeer(address.split('/').at(-1)!)} through ${host}` : host
  if (!problem) return { name: 'address', status: 'ok', found: `${subject} answers` }
  const name = remedy ? step : 'address'
  const found = printable(`${subject} ${step === 'peer' ? 'does not answer' : 'was not reached'}: ${problem}`)
  // One address is enough.
  if (isReached) return { name, status: 'missing', found }
  if (!relay) return { name, status: 'problem', found, remedy: remedy ?? remedyFor(address, problem) }
  const isRelayUp = all.some(each => each.address === relay && !each.problem)
  return {
    name,
    status: 'problem',
    found,
    ...(isRelayUp && { remedy: `the peer has left its relay: ${ASK_AGAIN}` }),
  }
}

function remedyFor(address: string, problem: string): string {
  const reach = reachOf(address)
  if (problem === 'another peer answered') return `the peer there has a new identity: ${ASK_AGAIN}`
  if (problem === 'no such host') return `check the host name and your DNS; ${SET_PROXY}`
  if (reach === 'machine')
    return "this address works only on the inviter's machine, while its peer runs: check its --listen"
  if (problem === 'connection refused') return `nothing listens on that port: start the peer again, or ${ASK_AGAIN}`
  if (reach === 'network') {
    return "this is a private address: join the inviter's network, or have it start with --bootstrap <a public node>"
  }
  const ipv6 = address.startsWith('/ip6/') ? 'this machine has IPv6, ' : ''
  return `check that ${ipv6}the host is up and its firewall admits that TCP port; ${SET_PROXY}`
}

function explainMember({ peer, run, obstacle, link }: MemberReport): Finding[] {
  const rate = link?.bandwidth ? `, about ${Number(link.bandwidth.toPrecision(2))} Mb/s towards this machine` : ''
  return [
    { name: 'run', status: 'ok', found: `peer ${shortPeer(peer)} of "${run}" accepts the invitation` },
    obstacle
      ? { name: 'path', status: obstacle === 'proxy' ? 'ok' : 'problem', ...OBSTACLES[obstacle] }
      : { name: 'path', status: 'ok', found: 'direct' },
    link
      ? { name: 'link', status: 'ok', found: `round trip ${Math.ceil(link.roundTrip)} ms${rate}` }
      : { name: 'link', status: 'missing', found: 'the peer took no measurement', remedy: 'try again once it trains' },
  ]
}
