import test from 'ava'
import { progressLines, TimeLeft } from '../../../../src/cli/results/experiment-progress.ts'
import { textWidth } from '../../../../src/cli/terminal/line.ts'

const progress = {
  cells: 10,
  finished: 4,
  skipped: 2,
  done: 0.45,
  phase: 'running',
  running: [{ name: 'parameter server, 30% downtime, seed 5', fraction: 0.5 }],
} as const

test('the time left follows from the speed of the last minutes, without reused cells', t => {
  const left = new TimeLeft()
  t.is(left.after({ done: 0.2, reused: 0.2 }, 0), undefined)
  t.is(left.after({ done: 0.4, reused: 0.2 }, 100_000)!, 300_000)
  // Ten times slower from then on: after some minutes, only that counts.
  for (let second = 0; second <= 600; second++)
    left.after({ done: 0.4 + 0.0002 * second, reused: 0.2 }, 100_000 + 1000 * second)
  t.true(Math.abs(left.after({ done: 0.52, reused: 0.2 }, 700_000)! - 2_400_000) < 10_000)
})

test('the bar shows the work, and the line the cells', t => {
  const [line] = progressLines(progress, 110_000)(100)
  t.is(line, `cells  ${'█'.repeat(14)}${'░'.repeat(16)}  4 of 10  2 reused  1m 50s left`)
})

test('on a narrow terminal the bar shrinks and no line is too long', t => {
  for (const columns of [20, 40, 60]) {
    const lines = progressLines(progress, 110_000)(columns)
    t.true(lines.every(line => textWidth(line) <= columns))
  }
  t.regex(progressLines(progress, 110_000)(50)[0]!, /^cells {2}█+░+ {2}4 of 10 {2}2 reused {2}1m 50s left$/)
})
