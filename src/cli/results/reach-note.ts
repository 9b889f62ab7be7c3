import { reachOf } from '../../network/reach.ts'
import type { Reporter } from '../../tasks/context.ts'

const REMEDIES = {
  invitation:
    'start the peer with --bootstrap <a running node with a public address>, or forward a port and --announce it',
  address: 'forward its port and pass the public address with --announce',
}

/** Says so if a printed invitation, or a bootstrap node's address, cannot work from another network. */
export function noteReach(
  output: Pick<Reporter, 'line' | 'warn'>,
  printed: string | undefined,
  what: keyof typeof REMEDIES = 'invitation',
): void {
  const reach = printed && reachOf(printed)
  if (reach === 'machine') {
    output.warn(
      `this ${what} works on this machine only (loopback): check --listen and the network connection, or pass this machine's address with --announce`,
    )
  } else if (reach === 'network') {
    output.line(`This ${what} works within its private network only. For other networks, ${REMEDIES[what]}.`)
  } else if (printed?.split(',').every(address => address.startsWith('/ip6/') || reachOf(address) !== 'internet')) {
    output.line(
      `From other networks this ${what} needs IPv6, which many routers block. If it fails, ${REMEDIES[what]}.`,
    )
  }
}
