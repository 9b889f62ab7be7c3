import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { inOwnNetwork } from '../../src/tasks/chaos/own-network.ts'
import { optional } from '../support/prerequisites.ts'

const program = fileURLToPath(import.meta.resolve('../support/invitations-in-namespace.ts'))
const [command, ...args] = inOwnNetwork([process.execPath, program]) ?? []
const withNamespace = optional(command ? undefined : 'needs network namespaces, ip and nft')

withNamespace('invitations name a public address, a relay or the physical interface, and work', async t => {
  const { addresses, announced, keepsChosen, dialledItself, joined } = JSON.parse(
    (await promisify(execFile)(command!, args)).stdout,
  )
  t.regex(addresses.node, /^\/ip6\/3fff::11\/tcp\/4001\//)
  t.regex(addresses.open, /^\/ip6\/3fff::11\//)
  t.regex(addresses.home, /^\/ip4\/192\.168\.1\.2\//)
  t.regex(addresses.routed, /^\/ip4\/192\.168\.7\.2\//)
  t.deepEqual(announced, ['192.168.7.2', '192.168.1.2', '10.8.0.2', '127.0.0.1'])
  t.true(keepsChosen, "a bridge's address is announced if --listen names it")
  t.regex(dialledItself, /that address is this peer's own/)
  t.regex(addresses.hidden, /^\/ip4\/192\.168\.7\.2\//, 'where interfaces cannot be listed')
  t.true(addresses.founder.startsWith(`${addresses.node}/p2p-circuit/`))
  t.deepEqual(joined, { direct: true, relayed: true, afterFounder: true })
})
