import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { inOwnNetwork } from '../../../../src/tasks/chaos/own-network.ts'
import { optional } from '../../../support/prerequisites.ts'

const script = fileURLToPath(new URL('../../../support/cut-network.ts', import.meta.url))
const line = inOwnNetwork([process.execPath, script])
const inNamespace = optional(line ? undefined : 'no network namespaces here, or no nftables')

inNamespace(
  'a link that is cut loses packets in one direction, and TCP sends them again when it is mended',
  async t => {
    const [program, ...args] = line!
    const { stdout } = await promisify(execFile)(program!, args)
    t.deepEqual(JSON.parse(stdout), {
      callers: ['a'],
      results: ['one', 'silence', 'a to b', 'silence', 'b to a'],
    })
  },
)
