import test from 'ava'
import { ABSENCE_MS, Absences } from '../../../../src/exchange/sparse/absences.ts'
import { Influence } from '../../../../src/exchange/sparse/influence.ts'

const components = { contribution: { weight: () => 1 }, sites: () => [...'bcd'], sum: { claimsOf() {} } }
const rateOf = new Influence({ ...components, absences: { outweighing: [] } } as never, 'auto').rates()

test('a change that all sites make is averaged, and one that only this site makes counts for more', t => {
  const matrix = { isAdapter: false, delivered: 1 }
  t.deepEqual(rateOf({ ...matrix, cosine: 1 }), { rate: 1, leading: 1, discount: 1, retained: 1 })
  t.deepEqual(rateOf({ ...matrix, cosine: -0.5 }), {
    rate: 4 ** 0.75,
    leading: 1,
    discount: 0,
    retained: 0.5 / 4 ** 0.75,
  })
})

test('an adapter’s steps grow only as far as its change has been delivered', t => {
  const delivered = rateOf({ cosine: 0, isAdapter: true, delivered: 1 })
  t.true(delivered.rate > 4 && delivered.leading > 1.5)
  const rate = 4 ** 0.75
  const expected = { rate, leading: Math.sqrt(rate), retained: 1 / rate }
  t.like(rateOf({ cosine: 0, isAdapter: true, delivered: 0 }), expected)
})

/** A site of four that publishes an update in each step. */
function siteOfFour() {
  const world = { now: 0, present: [...'bcd'], left: '', published: 0, oldest: 0 }
  const parts = {
    clock: { now: () => world.now },
    sites: () => world.present,
    contribution: { weight: () => 1, hasLeft: (site: string) => world.left.includes(site) },
    sum: {
      own: { id: 'log' },
      count: () => world.published,
      store: { get: (_: string, number: number) => number >= world.oldest },
      claimsOf() {},
    },
  }
  const absences = new Absences(parts as never)
  const influence = new Influence({ ...parts, absences } as never, 'auto')
  function step(changes: Partial<typeof world> = {}) {
    Object.assign(world, { now: world.now + 1, published: world.published + 1 }, changes)
    return { dropsBacklog: absences.onStep(), share: influence.factor }
  }
  step()
  return step
}

test('a site that is cut off keeps its share, also if it loses the others one by one, while a majority goes on without it', t => {
  const step = siteOfFour()
  const shares = ['bc', 'b', '', 'bcd'].map(present => step({ present: [...present] }).share)
  t.deepEqual(shares, [1 / 3, 1 / 4, 1 / 4, 1 / 4])
})

test('sites stop counting once they have left, cannot get the updates any more, or have been away for long', t => {
  const after = (changes: object) => {
    const step = siteOfFour()
    step({ present: [] })
    return step(changes)
  }
  t.deepEqual(after({ left: 'cd' }), { share: 1 / 2, dropsBacklog: false })
  t.deepEqual(after({ oldest: 2 }), { share: 1, dropsBacklog: false })
  t.deepEqual(after({ now: ABSENCE_MS }), { share: 1 / 4, dropsBacklog: false })
  t.deepEqual(after({ now: 2 * ABSENCE_MS }), { share: 1, dropsBacklog: true })
})
