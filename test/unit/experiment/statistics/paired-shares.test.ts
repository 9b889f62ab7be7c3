import test from 'ava'
import { pairedShares } from '../../../../src/experiment/statistics/paired-shares.ts'

function intervalOf(wins: number, losses: number, count: number): [number, number] {
  const differences = Array.from({ length: count }, (_, i) => (i < wins ? 1 : i < wins + losses ? -1 : 0))
  const { low, high } = pairedShares(differences)!.interval!
  return [low, high]
}

test('the score interval has the known ends', t => {
  const rounded = (...counts: [number, number, number]) => intervalOf(...counts).map(end => Number(end.toFixed(3)))
  t.deepEqual(rounded(1, 7, 21), [-0.517, -0.026])
  // Without a difference, the ends are ±z² / (n + z²).
  t.deepEqual(rounded(0, 0, 12), [-0.242, 0.242])
  t.deepEqual(rounded(12, 0, 12), [0.515, 1])
})

test("every interval of twelve examples is possible, and excludes zero where McNemar's test does", t => {
  for (let wins = 0; wins <= 12; wins++)
    for (let losses = 0; wins + losses <= 12; losses++) {
      const [low, high] = intervalOf(wins, losses, 12)
      t.true(low >= -1 && low < high && high <= 1, `${wins}, ${losses}`)
      t.is(low > 0 || high < 0, (wins - losses) ** 2 > 3.8415 * (wins + losses), `${wins}, ${losses}`)
    }
})
