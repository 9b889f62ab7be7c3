import test from 'ava'
import { random } from '../../../../../src/core/math/random.ts'
import { systemClock } from '../../../../../src/core/time/clock.ts'
import { Membership } from '../../../../../src/network/membership/membership.ts'
import { memoryNetwork } from '../../../../../src/network/memory.ts'
import type { Transport } from '../../../../../src/network/transport.ts'
import { askForExpert, ExpertAssignments } from '../../../../../src/peer/shards/placement/assign-experts.ts'
import { leastHosted } from '../../../../../src/peer/shards/placement/choose-experts.ts'
import { namedExperts } from '../../../../../src/run/specification/named-experts.ts'
import { virtualClock } from '../../../../support/virtual-clock.ts'

test('experts are named, or all', t => {
  t.deepEqual(namedExperts(['expert-2', 'expert-0'], 4), [0, 2])
  t.deepEqual(namedExperts(['all'], 3), [0, 1, 2])
  t.throws(() => namedExperts(['expert-4'], 4), {
    code: 'USAGE',
    message: 'Expected --host to name experts: expert-0, expert-1, expert-2, expert-3, got expert-4',
  })
  t.throws(() => namedExperts(['expert-0'], undefined), {
    message: 'Expected --host to be left out, as the model has no experts, got expert-0',
  })
})

test('joiners who come together are told different experts, and one who asks again the same', async t => {
  const network = memoryNetwork()
  const [host, ...joiners] = ['host', 'x', 'y', 'z'].map(id => network.transport(id))
  const { signal } = new AbortController()
  for (const transport of [host!, ...joiners]) await transport.start()
  const assignments = new ExpertAssignments(systemClock, { id: 'host', own: [0], experts: 3, timeout: 10_000 })
  await assignments.serve(host!)
  const ask = async (transport: Transport) => {
    await transport.dial('/memory/host', signal)
    return await askForExpert({ transport, clock: systemClock }, 'host', 3, signal)
  }
  const told = [await ask(joiners[0]!), await ask(joiners[1]!), await ask(joiners[2]!), await ask(joiners[1]!)]
  t.deepEqual(told, [1, 2, 0, 2])
  assignments.receive('x', { state: 'leaving', shards: ['trunk', 'expert-1'] })
  t.is(assignments.assign('late'), 1)
})

test('the expert of a peer that has fallen silent is free again, and that of a joiner on its way is not', async t => {
  const clock = virtualClock()
  const assignments = new ExpertAssignments(clock, { id: 'host', own: [0], experts: 3, timeout: 10_000 })
  assignments.receive('lost', { state: 'training', shards: ['expert-1'] })
  t.is(assignments.assign('slow'), 2)
  await clock.advance(11_000)
  t.is(assignments.assign('late'), 1)
  t.is(assignments.assign('slow'), 2)
  await clock.advance(20 * 60_000)
  t.is(assignments.assign('another'), 1, 'those that never came hold no expert')
})

test('a joiner takes the expert that the fewest peers host', async t => {
  const network = memoryNetwork()
  const { signal } = new AbortController()
  const clock = virtualClock()
  const joiner = network.transport('joiner')
  await joiner.start()
  const hosted = {
    a: ['trunk', 'expert-0'],
    b: ['trunk', 'expert-0', 'expert-2'],
    c: ['trunk', 'expert-1'],
    d: ['trunk', 'expert-2'],
  }
  for (const [id, shards] of Object.entries(hosted)) {
    const transport = network.transport(id)
    await transport.start()
    await transport.dial('/memory/joiner', signal)
    const membership = new Membership(
      { transport, clock, random: random(id) },
      { run: 'run', heartbeatMs: 50, timeoutMs: 10_000 },
    )
    membership.update({ state: 'training', shards })
    await membership.start(signal)
    t.teardown(() => membership.stop(signal))
  }
  const shards = ['expert-0', 'expert-1', 'expert-2']
  const run = { run: 'run', shards, heartbeat: 0.5 }
  const least = leastHosted({ transport: joiner, clock }, run, signal)
  await clock.advance(1000)
  t.deepEqual(await least, ['expert-1'])
})
