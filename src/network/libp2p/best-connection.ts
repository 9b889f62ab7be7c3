import type { Connection } from '@libp2p/interface'
import { isPlainTcp } from './addresses.ts'

/** The fastest open one of a peer's connections: TCP, which has lanes, then any other direct one, then a relayed one. */
export function bestConnection(connections: readonly Connection[]): Connection | undefined {
  const open = connections.filter(({ status }) => status === 'open')
  return open.find(({ remoteAddr }) => isPlainTcp(remoteAddr)) ?? open.find(({ direct }) => direct) ?? open[0]
}
