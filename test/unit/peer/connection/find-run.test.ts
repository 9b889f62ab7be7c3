import test from 'ava'
import { notAdmitted } from '../../../../src/network/access/ticket.ts'
import { deriveTransport } from '../../../../src/network/derived-transport.ts'
import { memoryNetwork } from '../../../../src/network/memory.ts'
import type { Transport } from '../../../../src/network/transport.ts'
import { findRun } from '../../../../src/peer/connection/find-run.ts'
import { serveRun } from '../../../../src/peer/connection/run-protocol.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { canonicalSpecification, runId } from '../../../../src/run/specification/run-id.ts'
import { withoutChoices } from '../../../../src/run/specification/unset-keys.ts'
import { virtualClock } from '../../../support/virtual-clock.ts'

const specification = parseSpecification('')
const run = runId(specification)
const signal = new AbortController().signal

const invitation = { address: '/memory/founder', run }

async function mesh(): Promise<{ joiner: Transport; addMember(name: string): Promise<Transport> }> {
  const network = memoryNetwork()
  const joiner = network.transport('joiner')
  await joiner.start()
  const addMember = async (name: string): Promise<Transport> => {
    const member = network.transport(name)
    await serveRun(member, canonicalSpecification(specification))
    await member.start()
    return member
  }
  return { joiner, addMember }
}

test('a joiner finds the run though the peer that invited it is gone', async t => {
  const { joiner, addMember } = await mesh()
  await addMember('member')
  const found = { introducer: 'member', specification: withoutChoices(specification) }
  const bootstrap = ['/memory/gone', '/memory/member']
  const isolated = deriveTransport(joiner, { connected: () => [] })
  t.deepEqual(await findRun(isolated, { ...invitation, alternates: bootstrap }, signal), found)
  t.deepEqual(await findRun(isolated, invitation, signal, { bootstrap }), found)
  t.deepEqual(await findRun(joiner, invitation, signal), found, 'any neighbour will do')
  // Without its id, another run might be taken for the one that was meant.
  await t.throwsAsync(findRun(joiner, { ...invitation, run: undefined }, signal, { bootstrap }), {
    code: 'PEER_UNREACHABLE',
  })
})

test('an address that drops packets holds up no other', async t => {
  const { joiner, addMember } = await mesh()
  await addMember('member')
  const clock = virtualClock()
  const dial: Transport['dial'] = address =>
    address === invitation.address ? new Promise(() => {}) : joiner.dial(address, signal)
  const finding = findRun(
    deriveTransport(joiner, { dial }),
    { ...invitation, alternates: ['/memory/member'] },
    signal,
    { clock },
  )
  await clock.advance(4000)
  t.like(await finding, { introducer: 'member' })
})

test('a joiner waits for a founder that starts later, and says so once', async t => {
  const { joiner, addMember } = await mesh()
  const clock = virtualClock()
  const said: string[] = []
  const finding = findRun(joiner, invitation, signal, { clock, waitTimeout: 120, onWaiting: line => said.push(line) })
  await clock.advance(60_000)
  await addMember('founder')
  await clock.advance(3000)
  t.like(await finding, { introducer: 'founder' })
  t.deepEqual(said, ['Looking for a peer of the run, for up to 120 seconds'])
})

for (const [reason, expected] of [
  ['invalid', { code: 'PEER_UNREACHABLE', message: /founder.*ask any member.*--bootstrap.*--wait-timeout/ }],
  ['revoked', { code: 'NOT_ADMITTED' }],
] as const) {
  test(`a search in which a neighbour calls the ticket ${reason} ends with ${expected.code}`, async t => {
    const { joiner } = await mesh()
    const clock = virtualClock()
    const refused = deriveTransport(joiner, {
      connected: () => ['neighbour'],
      open: () => Promise.reject(notAdmitted('refused', { reason })),
    })
    await Promise.all([t.throwsAsync(findRun(refused, invitation, signal, { clock }), expected), clock.advance(21_000)])
  })
}
