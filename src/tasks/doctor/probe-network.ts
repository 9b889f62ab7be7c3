import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { createServer } from 'node:net'
import { errorToData } from '../../core/errors.ts'
import { ConnectError } from '../../core/outbound/connect-error.ts'
import { authorityOf, configuredProxy } from '../../core/outbound/proxy-rule.ts'
import { iceProblem } from '../../network/libp2p/ice/ice-problem.ts'
import type { Finding, Probe } from './finding.ts'

const MDNS = { address: '224.0.0.251', port: 5353 }

/** Whether peers can listen, and can discover each other on the local network. */
export const probeNetwork: Probe = async signal => [await tcp(signal), await multicast(signal), await ice(), ...proxy()]

/** Reports the proxy setting, without connecting to anything. */
function proxy(): Finding[] {
  try {
    const server = configuredProxy(process.env)
    if (!server) return []
    const found = `${server.variable} names ${authorityOf(server)}; \`murmur doctor <relay's URL>\` tests it`
    return [{ name: 'proxy', status: 'ok', found }]
  } catch (error) {
    if (!(error instanceof ConnectError)) throw error
    return [{ name: 'proxy', status: 'problem', found: error.message, remedy: error.remedy }]
  }
}

async function ice(): Promise<Finding> {
  const problem = await iceProblem()
  if (problem) return { name: 'ice', status: 'missing', ...problem }
  return { name: 'ice', status: 'ok', found: 'can try direct connections through NAT' }
}

async function tcp(signal: AbortSignal): Promise<Finding> {
  const server = createServer()
  try {
    server.listen(0, '127.0.0.1')
    await once(server, 'listening', { signal })
    return { name: 'tcp', status: 'ok', found: 'can listen on 127.0.0.1' }
  } catch (error) {
    signal.throwIfAborted()
    const found = errorToData(error, 'PORT_IN_USE').message
    return { name: 'tcp', status: 'problem', found, remedy: 'allow this process to listen on 127.0.0.1' }
  } finally {
    server.close()
  }
}

/** Joins the multicast group of mDNS on its port; sends nothing. */
async function multicast(signal: AbortSignal): Promise<Finding> {
  const socket = createSocket({ type: 'udp4', reuseAddr: true })
  try {
    socket.bind({ port: MDNS.port, address: '127.0.0.1' })
    await once(socket, 'listening', { signal })
    socket.addMembership(MDNS.address)
    return { name: 'mdns', status: 'ok', found: 'multicast works; peers on the local network find each other' }
  } catch (error) {
    signal.throwIfAborted()
    const found = errorToData(error, 'PORT_IN_USE').message
    return { name: 'mdns', status: 'missing', found, remedy: 'use an invitation or a bootstrap address instead' }
  } finally {
    socket.close()
  }
}
