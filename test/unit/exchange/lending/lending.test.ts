import test, { type ExecutionContext } from 'ava'
import type { BlockStep, LentBlocks } from '../../../../src/core/model/lent-blocks.ts'
import { systemClock } from '../../../../src/core/time/clock.ts'
import { BlockLender, type LendingOffer } from '../../../../src/exchange/lending/block-lender.ts'
import { BorrowedBlocks } from '../../../../src/exchange/lending/borrowed-blocks.ts'
import type { Loan } from '../../../../src/exchange/lending/loan.ts'
import { LENDING_PROTOCOL, lendingMessages } from '../../../../src/exchange/lending/protocol.ts'
import { type MemoryNetwork, memoryNetwork } from '../../../../src/network/memory.ts'
import type { Channel, Transport } from '../../../../src/network/transport.ts'
import { disturbedNetwork } from '../../../support/disturbed-network.ts'
import { RunningSums } from '../../../support/running-sums.ts'

const never = new AbortController().signal
const WIDTH = 3
const CONTEXT = 3000
const model = 'ab'.repeat(32)
const offer: LendingOffer = { model, first: 2, count: 4, width: WIDTH, sequences: 3, context: CONTEXT }
const needed = { model, sequences: 3, context: CONTEXT, width: WIDTH }

async function started(t: ExecutionContext, network: MemoryNetwork, id: string): Promise<Transport> {
  const transport = network.transport(id)
  await transport.start()
  t.teardown(() => transport.stop())
  return transport
}

async function lend(
  t: ExecutionContext,
  network: MemoryNetwork,
  id: string,
  init: Partial<LendingOffer & { blocks: LentBlocks }> = {},
) {
  const { blocks = new RunningSums(WIDTH), ...own } = init
  const transport = await started(t, network, id)
  const borrowers: string[] = []
  const onChange = ({ peer, borrows }: { peer: string; borrows: boolean }) =>
    borrowers.push(`${peer} ${borrows ? 'came' : 'left'}`)
  await new BlockLender({ transport, clock: systemClock, blocks, onChange }, { ...offer, ...own }).start()
  return borrowers
}

async function borrow(
  t: ExecutionContext,
  network: MemoryNetwork,
  id: string,
  lenders: readonly string[],
  init = needed,
) {
  const transport = await started(t, network, id)
  const addresses = lenders.map(lender => ({ transport, address: `/memory/${lender}` }))
  return await BorrowedBlocks.open({ clock: systemClock, lenders: addresses }, init, never)
}

const step = (first: number, lengths: readonly number[], added: number): BlockStep => ({
  first,
  lengths,
  states: Float32Array.from({ length: lengths.length * added * WIDTH }, (_, i) => (i % 7) + first),
})

/** A long prompt, its continuation beside two others, and a sequence that is taken up again where it was shorter. */
const steps = [
  step(0, [0], 1000),
  step(0, [1000], 900),
  step(1, [0], 4),
  step(0, [1900, 4, 0], 1),
  step(0, [1901, 5, 1], 1),
  step(1, [2], 2),
  step(0, [1902, 4], 1),
]

test('borrowed blocks return what own ones do, for several sequences and borrowers', async t => {
  const network = memoryNetwork()
  await lend(t, network, 'lender', { sequences: 6 })
  const [ada, bob] = [await borrow(t, network, 'ada', ['lender']), await borrow(t, network, 'bob', ['lender'])]
  t.deepEqual(ada.range, { first: 2, count: 4 })
  const [own, other] = [new RunningSums(WIDTH), new RunningSums(WIDTH)]
  for (const each of steps) {
    const doubled = { ...each, states: each.states.map(value => 2 * value) }
    t.deepEqual(await Promise.all([ada.run(each), bob.run(doubled)]), [await own.run(each), await other.run(doubled)])
  }
})

test('when a lender dies, another one goes on where it was', async t => {
  const network = memoryNetwork()
  await lend(t, network, 'first')
  await lend(t, network, 'second')
  const borrowed = await borrow(t, network, 'ada', ['first', 'second'])
  const own = new RunningSums(WIDTH)
  for (const [i, each] of steps.entries()) {
    if (i === 4) network.kill('first', 20) // in the middle of an answer
    t.deepEqual(await borrowed.run(each), await own.run(each))
  }
  network.kill('second')
  const error = await t.throwsAsync(borrowed.run(steps[0]!), { code: 'PEER_UNREACHABLE' })
  t.regex(error.message, /^No peer lends the layers 2 to 5 any more: /)
})

test('a lender that was out of reach for a while is asked again', async t => {
  const network = memoryNetwork()
  await lend(t, network, 'lender')
  const borrowed = await borrow(t, network, 'ada', ['lender'])
  const own = new RunningSums(WIDTH)
  for (const each of steps) {
    network.cut('ada', 'lender')
    network.mend('ada', 'lender')
    t.deepEqual(await borrowed.run(each), await own.run(each))
  }
})

test('values that are not finite are refused on both sides', async t => {
  const network = memoryNetwork()
  const broken: LentBlocks = { run: async ({ states }) => states.map(() => Number.NaN) }
  await lend(t, network, 'broken', { blocks: broken })
  await lend(t, network, 'lender')
  const borrowed = await borrow(t, network, 'ada', ['broken', 'lender'])
  t.deepEqual(await borrowed.run(steps[0]!), await new RunningSums(WIDTH).run(steps[0]!))
  const states = Float32Array.of(1, Number.POSITIVE_INFINITY, 1)
  await t.throwsAsync(borrowed.run({ first: 0, lengths: [0], states }), { code: 'VALUES_INVALID' })
})

test('another model, too long sequences and a lack of room are said; what a borrower leaves is free again', async t => {
  const network = memoryNetwork()
  const borrowers = await lend(t, network, 'lender')
  const refused = async (id: string, init: Partial<typeof needed>, code: string) => {
    await t.throwsAsync(borrow(t, network, id, ['lender'], { ...needed, ...init }), { code })
  }
  await refused('ada', { model: 'cd'.repeat(32) }, 'MODEL_MISMATCH')
  await refused('bob', { context: CONTEXT + 1 }, 'USAGE')
  const first = await borrow(t, network, 'eve', ['lender'], { ...needed, sequences: 2 })
  await refused('joe', { sequences: 2 }, 'BUSY')
  await first.close()
  while (!borrowers.includes('eve left')) await new Promise(setImmediate)
  await t.notThrowsAsync(borrow(t, network, 'kim', ['lender']))
})

test('a borrower that breaks the rules loses its stream, and reads nothing that others left', async t => {
  const network = memoryNetwork()
  await lend(t, network, 'lender')
  const transport = await started(t, network, 'eve')
  await transport.dial('/memory/lender', never)
  const open = async (): Promise<Channel> => {
    const channel = await transport.open('lender', LENDING_PROTOCOL.id, never)
    await lendingMessages.send(channel, { type: 'open', model, sequences: 2, context: CONTEXT }, never)
    await lendingMessages.receive(channel, ['opened'], never) // also a sign that its earlier stream has made room
    return channel
  }
  const wrong = {
    'tokens that it has not sent': { first: 0, lengths: [1], added: 1 },
    'the sequence of another borrower': { first: 1, lengths: [0, 0], added: 1 },
    'more tokens than fit a step': { first: 0, lengths: [0, 0], added: 600 },
  }
  for (const [what, message] of Object.entries(wrong)) {
    const channel = await open()
    await lendingMessages.send(channel, { type: 'step', ...message }, never)
    t.like(await lendingMessages.receive(channel, ['refused'], never), { reason: 'step' }, what)
  }
  const channel = await open()
  await lendingMessages.send(channel, { type: 'step', first: 0, lengths: [0], added: 1 }, never)
  await channel.sendBulk([new Uint8Array(Float32Array.of(1, Number.NaN, 1).buffer)], never)
  await t.throwsAsync(lendingMessages.receive(channel, ['computed'], never), { code: 'CHANNEL_BROKEN' })
  const borrowed = await borrow(t, network, 'ada', ['lender'])
  t.deepEqual(await borrowed.run(steps[2]!), await new RunningSums(WIDTH).run(steps[2]!))
})

test('a borrower that comes again several times while its step is computed keeps one loan', async t => {
  const network = memoryNetwork()
  const [begun, over] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const run = async ({ states }: BlockStep) => {
    begun.resolve()
    await over.promise
    return states
  }
  await lend(t, network, 'lender', { blocks: { run } })
  const transport = await started(t, network, 'greedy')
  await transport.dial('/memory/lender', never)
  const open = async () => {
    const channel = await transport.open('lender', LENDING_PROTOCOL.id, never)
    await lendingMessages.send(channel, { type: 'open', model, sequences: 1, context: CONTEXT }, never)
    return channel
  }
  const first = await open()
  await lendingMessages.send(first, { type: 'step', first: 0, lengths: [0], added: 1 }, never)
  await first.sendBulk([new Uint8Array(WIDTH * Float32Array.BYTES_PER_ELEMENT)], never)
  await begun.promise
  const later = [await open(), await open(), await open()]
  await new Promise(resolve => setImmediate(resolve))
  over.resolve()
  await Promise.allSettled(later.map(channel => lendingMessages.receive(channel, ['opened'], never)))
  await t.notThrowsAsync(borrow(t, network, 'ada', ['lender'], { ...needed, sequences: 2 }))
})

test("a stage is found among the lenders of others, with its lender's context, and a lost one is named", async t => {
  const network = memoryNetwork()
  const trained = 'ef'.repeat(32)
  await lend(t, network, 'own', { trained, context: 100 })
  const others = await lend(t, network, 'other', { model: 'cd'.repeat(32) })
  const transport = await started(t, network, 'ada')
  const lenders = ['other', 'own', 'other'].map(lender => ({ transport, address: `/memory/${lender}` }))
  const loans: unknown[] = []
  const components = { clock: systemClock, lenders, onLoan: (loan: Loan) => loans.push([loan.peer, loan.trained]) }
  const init = { ...needed, takesLessContext: true }
  const borrowed = await BorrowedBlocks.open(components, init, never)
  t.deepEqual([borrowed.context, loans, others], [100, [['own', trained]], []])
  network.kill('own')
  await t.throwsAsync(BorrowedBlocks.open(components, init, never), { code: 'PEER_UNREACHABLE' })
})

test('a long prompt passes a link of 100 kb/s', async t => {
  const { time, network } = disturbedNetwork({ kind: 'uniform', up: 0.1, down: 0.1, latency: 200 })
  const width = 256
  const states = new Float32Array(1000 * width).fill(1)
  const generate = async () => {
    const [lender, borrower] = [network.transport('lender'), network.transport('borrower')]
    for (const transport of [lender, borrower]) await transport.start()
    await new BlockLender(
      { transport: lender, clock: time, blocks: new RunningSums(width) },
      { ...offer, width },
    ).start()
    const lenders = [{ transport: borrower, address: lender.addresses()[0]! }]
    const blocks = await BorrowedBlocks.open({ clock: time, lenders }, { ...needed, width }, never)
    return await blocks.run({ first: 0, lengths: [0], states })
  }
  t.is((await time.run(generate())).length, states.length)
})

test('a check notices a lost lender without a request, and finds it again', async t => {
  const network = memoryNetwork()
  const start = async () => {
    const transport = await started(t, network, 'lender')
    await new BlockLender({ transport, clock: systemClock, blocks: new RunningSums(WIDTH) }, offer).start()
    return transport
  }
  const lender = await start()
  const blocks = await borrow(t, network, 'ada', ['lender'])
  const own = new RunningSums(WIDTH)
  t.deepEqual(await blocks.run(steps[0]!), await own.run(steps[0]!))
  t.true(blocks.checkLender())
  await lender.stop()
  t.false(blocks.checkLender())
  await start()
  while (!blocks.checkLender()) await systemClock.turn()
  t.deepEqual(await blocks.run(steps[1]!), await own.run(steps[1]!))
})
