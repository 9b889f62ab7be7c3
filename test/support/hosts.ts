import { execFile, spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { promisify } from 'node:util'
import type { ExecutionContext } from 'ava'
import { SYSTEM_PROGRAMS } from '../../src/tasks/chaos/own-network.ts'
import { type DeclareTest, needs, optional } from './prerequisites.ts'

const SCRIPT = join(import.meta.dirname, 'hosts.sh')

const succeeds = (command: string): boolean => spawnSync('sh', ['-c', command], { env: SYSTEM_PROGRAMS }).status === 0

/** Declares a test that calls `createHosts`. CI can install the programs, but cannot grant itself the privilege. */
export const withHosts: DeclareTest = succeeds('unshare --net --mount true')
  ? needs(succeeds('ip -V && nft -v') ? undefined : 'needs iproute2 and nftables')
  : optional('needs root on Linux, for network namespaces')

export interface Hosts {
  /** Runs a command of hosts.sh, and returns its output. */
  run(...args: string[]): Promise<string>
  /** What precedes a command line to run it on that host. */
  on(host: string): string[]
}

/** The hosts of hosts.sh. They and their processes end with the test. */
export async function createHosts(t: ExecutionContext): Promise<Hosts> {
  const script = [`NET=mur${randomBytes(4).toString('hex')}`, 'bash', SCRIPT]
  const run: Hosts['run'] = async (...args) => (await promisify(execFile)('env', [...script, ...args])).stdout
  t.teardown(async () => void (await run('down')))
  await run('up')
  return { run, on: host => ['env', ...script, 'on', host] }
}
