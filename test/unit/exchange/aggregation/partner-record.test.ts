import test from 'ava'
import { random } from '../../../../src/core/math/random.ts'
import { PartnerRecord } from '../../../../src/exchange/aggregation/partner-record.ts'

const HONEST = ['a', 'b', 'c', 'd']

/** Partners in turn; what the liar does to the loss is two standard deviations worse. */
function meet(record: PartnerRecord, rounds: number, harm: number, seed = 'harm', step = 0): void {
  const noise = random(seed)
  for (let round = 0; round < rounds; round++) {
    for (const partner of HONEST) record.note({ partner, step, harm: noise.normal() })
    record.note({ partner: 'liar', step, harm: harm + noise.normal() })
  }
}

/** Of many records, because chance alone makes one partner in a hundred look bad for a while. */
const meanStanding = (records: readonly PartnerRecord[], partner: string) =>
  records.reduce((sum, record) => sum + record.standing(partner, 0), 0) / records.length

test('a partner whose corrections harm loses its weight, and gains it again when they do no longer', t => {
  const records = Array.from({ length: 30 }, () => new PartnerRecord())
  for (const [i, record] of records.entries()) meet(record, 10, 2, `${i}`)
  t.true(meanStanding(records, 'liar') < 0.15)
  for (const partner of HONEST) t.true(meanStanding(records, partner) > 0.9)
  for (const [i, record] of records.entries()) meet(record, 20, 0, `later ${i}`)
  t.true(meanStanding(records, 'liar') > 0.9)
})

test('at first all count alike; later, one that is new counts little until it is known', t => {
  const record = new PartnerRecord()
  t.is(record.standing('new', 0), 1)
  meet(record, 5, 0)
  const seen = Array.from({ length: 4 }, () => {
    const standing = record.standing('new', 0)
    record.note({ partner: 'new', step: 0, harm: undefined })
    return standing
  })
  t.deepEqual(seen, [0.25, 0.5, 0.75, 1])
})

test('who comes all the time has no more influence than a few others together', t => {
  const record = new PartnerRecord()
  meet(record, 1, 0)
  let influence = 0
  for (let i = 0; i < 1000; i++) {
    record.note({ partner: 'greedy', step: i / 4, harm: undefined })
    if (i >= 940) influence += record.standing('greedy', i / 4)
  }
  t.true(influence <= 5, `${influence}`)
})

test('the only partner counts in full however often it comes, also where others have left', t => {
  const record = new PartnerRecord()
  const meetAlone = (from: number, to: number) => {
    for (let step = from; step < to; step += 5) record.note({ partner: 'only', step, harm: undefined })
    return record.standing('only', to)
  }
  t.is(meetAlone(0, 1000), 1)
  meet(record, 5, 0, 'harm', 1000)
  t.true(meetAlone(1001, 1200) < 1)
  t.is(meetAlone(1200, 1500), 1)
})

test('where exchanges are seldom too, the only partner that is left counts in full after 256 steps', t => {
  const record = new PartnerRecord()
  meet(record, 5, 0, 'harm', 1000)
  for (let step = 1018; step < 2000; step += 18) {
    record.note({ partner: 'a', step, harm: undefined })
    if (step > 1256) t.is(record.standing('a', step), 1, `${step}`)
  }
})

test('steady harm within the tolerance, as from an honest site with other data, costs no weight', t => {
  const standing = (harm: number, tolerance: number) => {
    const record = new PartnerRecord()
    for (let step = 0; step < 20; step++) {
      for (const partner of ['near', 'close']) record.note({ partner, step, harm: step / 1000, tolerance })
      record.note({ partner: 'other', step, harm, tolerance })
    }
    return record.standing('other', 20)
  }
  t.deepEqual([standing(0.2, 0), standing(0.2, 0.5), standing(1, 0.5)], [0.05, 1, 0.05])
})

test('a partner that floods a peer with its own values makes honest partners neither strangers nor suspects', t => {
  for (const honest of [['a'], ['a', 'b']]) {
    const record = new PartnerRecord()
    for (let step = 0; step < 10; step++) {
      for (const partner of honest) record.note({ partner, step, harm: 1 + step / 10 })
      for (let i = 0; i < 30; i++) record.note({ partner: 'echo', step, harm: 0 })
    }
    t.is(record.standing('a', 10), 1)
  }
})
