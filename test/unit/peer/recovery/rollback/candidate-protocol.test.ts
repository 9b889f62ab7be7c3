import test from 'ava'
import { systemClock as clock } from '../../../../../src/core/time/clock.ts'
import { memoryNetwork } from '../../../../../src/network/memory.ts'
import { request } from '../../../../../src/network/request.ts'
import {
  CANDIDATE_PROTOCOL,
  digestsOf,
  receiveCandidate,
  sendCandidate,
} from '../../../../../src/peer/recovery/rollback/candidate-protocol.ts'
import { ScoringBudget } from '../../../../../src/peer/recovery/rollback/scoring-budget.ts'
import { hashOfModel } from '../../../../../src/peer/training/report/scorecard.ts'

const { signal } = new AbortController()
const slot = (name: string, offset: number, length: number) => ({
  name,
  offset,
  length,
  shape: [length],
  shard: 'all',
  part: name,
})
const link = {
  clock,
  layout: { tensors: [slot('weight', 0, 70_000), slot('variance', 70_000, 4)], shards: [], length: 70_004 },
}
const MODEL = Float32Array.from({ length: link.layout.length }, (_, i) => i)

/** To a site whose statistics differ. @returns the bytes of values that it lacked */
async function transfer(sent: Float32Array): Promise<number> {
  const network = memoryNetwork()
  const [a, b] = [network.transport('a'), network.transport('b')]
  await Promise.all([a.start(), b.start()])
  await b.dial('/memory/a', signal)
  const asked: number[] = []
  const source = {
    values: sent,
    digests: () => digestsOf(link, sent),
    affords: (bytes: number) => asked.push(bytes) > 0,
  }
  await a.handle(CANDIDATE_PROTOCOL.id, channel => sendCandidate({ ...link, channel }, source, signal))
  const own = { values: MODEL.with(-1, 0), model: hashOfModel(MODEL), holds: 'some' as const }
  await request(b.open('a', CANDIDATE_PROTOCOL.id, signal), channel =>
    receiveCandidate({ ...link, channel }, own, signal),
  )
  return asked[0]!
}

test('only the tensors that differ travel', async t => {
  t.is(await transfer(MODEL), 16)
})

test('values that do not have the offered hash are refused', async t => {
  await t.throwsAsync(transfer(MODEL.with(0, 1)), { code: 'MESSAGE_INVALID' })
})

test('candidates get a tenth of the traffic', t => {
  let averaged = 1e9
  const budget = new ScoringBudget({ clock } as never, () => averaged)
  budget.spendBytes(1e8)
  averaged += 1e8
  t.is(budget.bytes, 2 ** 20 + 1e7)
})

test('a short run may spend more of its traffic on candidates', t => {
  const earned = (steps?: number): number => new ScoringBudget({ clock } as never, () => 1000, steps).bytes - 2 ** 20
  t.deepEqual([earned(100), earned(101), earned()], [500, 100, 100])
})
