import test from 'ava'
import { systemClock } from '../../../../../src/core/time/clock.ts'
import { memoryNetwork } from '../../../../../src/network/memory.ts'
import { ExpertAssignments } from '../../../../../src/peer/shards/placement/assign-experts.ts'
import { chooseShard } from '../../../../../src/peer/shards/placement/hosted-shard.ts'
import type { RunDirectory } from '../../../../../src/run/checkpoint/run-directory.ts'
import { parseSpecification } from '../../../../../src/run/specification/parse.ts'

const peer = {
  specification: parseSpecification('slices: 2'),
  directory: { paths: { checkpoints: 'none' } } as RunDirectory,
  transport: memoryNetwork().transport('a'),
  isFirst: true,
  hasText: true,
}
const { signal } = new AbortController()

test('the first peer of a run takes the first part, unless its user names another', async t => {
  t.deepEqual(await chooseShard(peer, {}, signal), { part: 0, movesTo: [0, 1] })
  t.deepEqual(await chooseShard(peer, { experts: ['slice-1'] }, signal), { part: 1, movesTo: [] })
})

test('joiners that come together take different stages, also beside one whose user has named its own', async t => {
  const network = memoryNetwork()
  const [site, ...joiners] = ['site', 'named', 'a', 'b', 'c', 'd'].map(id => network.transport(id))
  for (const transport of [site!, ...joiners]) {
    await transport.start()
    t.teardown(() => transport.stop())
  }
  const nameOf = (index: number) => `stage-${index}`
  await new ExpertAssignments(systemClock, { id: 'site', own: [0], experts: 6, timeout: 10_000, nameOf }).serve(site!)
  const specification = parseSpecification('{stages: 6, model: {layers: 6}, heartbeat: {interval: 0.1}}')
  const chosen = joiners.map(async (transport, i) => {
    await transport.dial('/memory/site', signal)
    const joiner = { ...peer, specification, transport, isFirst: false, hasText: false, introducer: 'site' }
    return (await chooseShard(joiner, i === 0 ? { experts: ['stage-1'] } : {}, signal))!.part
  })
  t.deepEqual((await Promise.all(chosen)).toSorted(), [1, 2, 3, 4, 5])
})

test('a joiner that named no text never hosts the part that trains on it', async t => {
  await using resources = new AsyncDisposableStack()
  resources.defer(() => peer.transport.stop())
  await peer.transport.start()
  const chosen = await chooseShard({ ...peer, isFirst: false, hasText: false }, {}, signal)
  t.deepEqual(chosen, { part: 1, movesTo: [1] })
})

test('what a model in slices does not have is refused', async t => {
  const message = 'Expected --host to name one of slice-0, slice-1, got stage-1'
  await t.throwsAsync(chooseShard(peer, { experts: ['stage-1'] }, signal), { code: 'USAGE', message })
  await t.throwsAsync(chooseShard(peer, { ownText: true }, signal), {
    code: 'USAGE',
    message: /^--own-text needs sequence-routed experts/,
  })
})

test('a site with its own data hosts the part that reads it, or is refused', async t => {
  const specification = parseSpecification('{slices: 2, sites: {}, heartbeat: {interval: 0.1}}')
  const site = { ...peer, specification, transport: memoryNetwork().transport('b'), isFirst: false, bringsData: true }
  await site.transport.start()
  t.teardown(() => site.transport.stop())
  t.deepEqual(await chooseShard({ ...site, isFirst: true }, {}, signal), { part: 0, movesTo: [] })
  await t.throwsAsync(chooseShard(site, { experts: ['slice-1'] }, signal), { message: /^slice-1 reads no data/ })
  await t.throwsAsync(chooseShard(site, {}, signal), { code: 'USAGE', message: /^The run needs a host for slice-1/ })
})
