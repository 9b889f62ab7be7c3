import test from 'ava'
import { ClockJumps } from '../../../../src/tasks/chaos/survival.ts'

test('a lost connection counts only after a jump has ended, and where nothing else explains it', t => {
  const peer = (id: string, steppedAt = 1e6) => ({
    id,
    steppedAt,
    disconnections: [] as { peer: string; at: number }[],
  })
  const [jumped, calm, cut, gone] = [peer('jumped'), peer('calm'), peer('cut'), peer('gone', 0)]
  const jumps = new ClockJumps()
  let now = 1000
  const ends = [jumps.onFault('clock-jump', jumped, { now: () => now }), jumps.onFault('cut', cut, { now: () => now })]
  now = 5000
  for (const end of ends) end()
  const counts = (own: typeof jumped, peer: string, at: number) => {
    own.disconnections.push({ peer, at })
    const count = jumps.disconnections([jumped, calm, cut, gone])
    own.disconnections.pop()
    return count
  }
  t.deepEqual([counts(jumped, 'calm', 6000), counts(jumped, 'cut', 70_000)], [1, 1])
  t.deepEqual([counts(jumped, 'calm', 500), counts(jumped, 'cut', 40_000), counts(jumped, 'gone', 6000)], [0, 0, 0])
  t.is(counts(calm, 'cut', 70_000), 0)
})
