import { execFile, spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { SYSTEM_PROGRAMS } from '../../src/tasks/chaos/own-network.ts'
import { type DeclareTest, optional } from './prerequisites.ts'

const AVA = join(import.meta.dirname, '../../node_modules/ava/entrypoints/cli.mjs')
const UNSHARE = ['--net', '--map-root-user', 'sh', '-ec']

/** WebRTC ignores loopback, and takes the address of the default route. This one leads nowhere. */
const INTERFACES = `PATH=${SYSTEM_PROGRAMS.PATH}
  ip link set lo up
  ip link add near type veth peer name far
  ip address add 10.0.0.2/24 dev near
  ip link set near up
  ip link set far up
  ip route add default via 10.0.0.1`

export const hasOwnNetwork = process.env.MURMUR_TEST_OWN_NETWORK === '1'

/**
 * For a file whose tests bind to all addresses, as WebRTC does. One test runs the file again in a network namespace, and only there does
 * the returned function declare any.
 */
export function inOwnNetwork(file: string, declare: DeclareTest): DeclareTest {
  if (hasOwnNetwork) return declare
  const canIsolate = spawnSync('unshare', [...UNSHARE, INTERFACES]).status === 0
  optional(canIsolate ? undefined : 'needs a network namespace and iproute2')(
    'its tests pass in a network of their own',
    async t => {
      const env = { ...process.env, MURMUR_TEST_OWN_NETWORK: '1' }
      const command = [...UNSHARE, `(${INTERFACES}); exec "$@"`, 'sh', process.execPath, AVA, file]
      const { stdout } = await promisify(execFile)('unshare', command, { env })
      t.log(stdout)
      t.regex(stdout, /tests? (passed|skipped)/)
    },
  )
  return () => {}
}
