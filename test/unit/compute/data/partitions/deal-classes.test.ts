import test from 'ava'
import { dealClasses } from '../../../../../src/compute/data/partitions/deal-classes.ts'
import { random } from '../../../../../src/core/math/random.ts'

const units = [...Array(200).keys()]
const classOf = (unit: number) => String(unit % 10)
const deal = (partitions: number, each: number, seed = 0) =>
  dealClasses(Map.groupBy(units, classOf), each, { partitions, random: random(seed), validation: 0 })

test('every partition has exactly its number of classes, and every unit is in one', t => {
  for (const [partitions, each] of [
    [20, 2],
    [4, 3],
    [10, 1],
    [3, 10],
  ] as const) {
    const dealt = deal(partitions, each)
    t.deepEqual(
      dealt.map(part => new Set(part.map(classOf)).size),
      Array(partitions).fill(each),
    )
    t.deepEqual(
      dealt.flat().sort((a, b) => a - b),
      units,
    )
  }
  t.true(deal(20, 2).every(({ length }) => length === 10))
  t.notDeepEqual(deal(20, 2), deal(20, 2, 1))
})

test('numbers that would drop a class, or leave a holder without it, are refused', t => {
  t.throws(() => deal(4, 2), { message: /from 3 to 10, so that 4 partitions hold all 10 classes, got 2/ })
  t.throws(() => deal(4, 11), { message: /got 11/ })
  t.throws(() => deal(105, 2), { message: /too small for its 21 partitions/ })
})
