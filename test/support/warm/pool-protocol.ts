import { readlinkSync } from 'node:fs'

// A client connects to the pool for one command. Both sides write JSON, one value a line: the client its `Command` and then the names
// of signals, and the pool its `News`. python/tests/warm_peers.py is a client too.

export interface Command {
  args: readonly string[]
  cwd: string
  env: NodeJS.ProcessEnv
  /** The process that murmur takes for its parent. */
  parent: number
  /** The path of a Unix socket that becomes standard input. */
  stdin?: string
}

export interface End {
  code: number | null
  signal: NodeJS.Signals | null
}

export type News = { pid: number } | { stream: 'stdout' | 'stderr'; text: string } | End

/** The file name of the pool's socket. It names the network namespace, since a test that has its own must not start peers outside it. */
export const socketName = (): string => `pool-${readlinkSync('/proc/self/ns/net').replace(/\D/g, '')}`

/** Returns the path of the socket of a pool that this process may use. */
export function findPool(): string | undefined {
  const path = process.env.MURMUR_TEST_POOL
  return path?.endsWith(socketName()) ? path : undefined
}
