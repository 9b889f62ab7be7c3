import test from 'ava'
import { renderStatus } from '../../../../src/cli/results/render-status.ts'
import { plainPaint, textWidth } from '../../../../src/cli/terminal/line.ts'
import { expertName } from '../../../../src/core/model/shard-layout.ts'
import { systemClock } from '../../../../src/core/time/clock.ts'
import { LiveSource } from '../../../../src/dashboard/sources/live-source.ts'
import { RunView } from '../../../../src/dashboard/view/run-view.ts'
import { merged, swarmEvents } from '../../../support/swarm-events.ts'
import { exchangeEvent, stepEvent } from '../../run/records/events.ts'

function rendered(peers: number, columns: number, rows = 100): string[] {
  const source = new LiveSource({ clock: systemClock }, { kind: 'local', name: 'a run' })
  if (peers > 0) for (const event of merged(swarmEvents(`status-${peers}`, { peers, steps: 60 }))) source.write(event)
  source.end()
  const view = new RunView({ clock: systemClock, source }, { version: 'test' })
  return renderStatus(view.info(), view.state(), source.timeline.curves(), { columns, rows, paint: plainPaint })
}

test('a swarm on a terminal of any size stays within it, the most important first', t => {
  for (const columns of [12, 20, 40, 80, 200]) {
    for (const rows of [3, 10, 100]) {
      const lines = rendered(5, columns, rows)
      t.true(lines.length < rows)
      t.true(
        lines.every(line => textWidth(line) <= columns),
        `${columns}`,
      )
      t.regex(lines[0]!, /^Exchange/)
      if (rows > 3) t.regex(lines[1]!, /^a run/)
    }
  }
})

test('it shows the peers, the curves and the exchanges by pair', t => {
  const lines = rendered(3, 120)
  for (const start of ['loss ', 'consensus', 'exchanges ', 'peer ']) {
    t.true(
      lines.some(line => line.startsWith(start)),
      start,
    )
  }
  const matrix = lines.slice(lines.findLastIndex(line => line.startsWith('exchanges')))
  t.is(matrix.length, 4)
  const counts = matrix.slice(1).map(line =>
    line
      .trim()
      .split(/\s+/)
      .slice(1)
      .map(cell => Number.parseInt(cell, 10)),
  )
  t.is(counts[0]![0], counts[1]![0]) // symmetric
  t.regex(lines.join('\n'), /1 left/)
})

test('what does not fit is left out and counted, and the matrix has as many peers as there are lines', t => {
  const whole = rendered(5, 60)
  const small = rendered(5, 60, 15)
  t.is(small.length, 14)
  t.deepEqual(small.slice(0, 13), whole.slice(0, 13))
  t.is(small[13], `… ${whole.length - 13} more lines in a taller terminal`)
  const beforeMatrix = whole.findLastIndex(line => line.startsWith('exchanges'))
  const tight = rendered(5, 60, beforeMatrix + 5)
  t.is(tight.length, beforeMatrix + 4)
  t.is(tight.at(-1), '… and 3 more peers that exchanged')
  t.deepEqual(rendered(5, 60, whole.length + 1), whole)
})

test('shares are drawn between nothing and all', t => {
  const source = new LiveSource({ clock: systemClock }, { kind: 'local', name: 'a run' })
  for (let i = 0; i < 8; i++) source.write(exchangeEvent({ id: `${i}`, time: 1_700_000_000_000 + 1000 * i }))
  const view = new RunView({ clock: systemClock, source }, { version: 'test' })
  const size = { columns: 80, rows: 24, paint: plainPaint }
  const lines = renderStatus(view.info(), view.state(), source.timeline.curves(), size)
  t.regex(lines.find(line => line.startsWith('exchanges'))!, /100% +8 of 8 +█{8}$/)
})

test('a lost peer is named in the verdict and marked in the table', t => {
  const source = new LiveSource({ clock: systemClock }, { kind: 'local', name: 'a run' })
  const start = 1_700_000_000_000
  source.write(stepEvent({ by: 'peer-b', time: start }))
  source.write({ type: 'membership', change: 'lost', peer: 'peer-b', live: 1, by: 'peer-a', time: start + 1500 })
  for (let s = 2; s <= 9; s++) source.write(stepEvent({ step: s, time: start + 1000 * s }))
  source.end()
  const view = new RunView({ clock: systemClock, source }, { version: 'test' })
  const size = { columns: 200, rows: 24, paint: plainPaint }
  const lines = renderStatus(view.info(), view.state(), source.timeline.curves(), size)
  t.regex(lines[0]!, /^peer-b lost at \d\d:\d\d$/)
  t.regex(lines.findLast(line => line.startsWith('peer-b'))!, /^peer-b +lost at \d\d:\d\d /)
})

test('peers that host different shards show them on 80 columns', t => {
  const table = (...hosted: string[][]) => {
    const source = new LiveSource({ clock: systemClock }, { kind: 'local', name: 'a run' })
    const trainer = { type: 'trainer', backend: 'cpu', threads: 1, parameters: 1, tokensPerStep: 1 } as const
    for (const [i, shards] of hosted.entries()) source.write({ ...trainer, shards, by: `peer-${i}`, time: 1000 })
    // This partner's shards are unknown, which does not make it differ.
    source.write(exchangeEvent({ by: 'peer-0', partner: 'peer-9', time: 1000 }))
    const view = new RunView({ clock: systemClock, source }, { version: 'test' })
    const size = { columns: 80, rows: 24, paint: plainPaint }
    const lines = renderStatus(view.info(), view.state(), source.timeline.curves(), size)
    const [titles, ...rows] = lines
      .slice(lines.findIndex(line => line.startsWith('peer ')))
      .map(line => line.split(/ {2,}/))
    return rows.slice(0, hosted.length).map(row => row[titles!.indexOf('shards')])
  }
  const experts = (...indices: number[]) => ['trunk', ...indices.map(expertName)]
  t.deepEqual(table(['stage-0'], ['stage-1']), ['stage-0', 'stage-1'])
  t.deepEqual(table(experts(0), experts(2, 5), experts(0, 1, 2, 3, 4)), ['expert-0', 'expert-2,5', '5 experts'])
  t.deepEqual(table(experts(0), experts(0)), [undefined, undefined], 'else the room is for figures')
})

test('an unknown run and a single peer read well', t => {
  t.deepEqual(rendered(0, 80).length, 2)
  t.regex(rendered(0, 80).join('\n'), /^Waiting for the first peer\na run +no peers yet$/)
  const alone = rendered(1, 80)
  t.false(alone.some(line => line.startsWith('exchanges')))
  t.false(alone.join('\n').includes('NaN'))
})

test('partly read and unreadable records are reported', t => {
  const source = new LiveSource({ clock: systemClock }, { kind: 'local', name: 'a run' })
  const view = new RunView({ clock: systemClock, source }, { version: 'test' })
  const reading = { ...view.info(), indexed: 0.42 }
  const sources = reading.sources.map(each => ({
    ...each,
    state: 'failed' as const,
    damaged: 3,
    problem: 'the disk\u001b[2J is gone',
  }))
  const lines = renderStatus({ ...reading, sources }, view.state(), source.timeline.curves(), {
    columns: 80,
    rows: 24,
    paint: plainPaint,
  })
  t.regex(lines[1]!, /42% of the records read/)
  t.is(lines[2], 'FAILED   a run: the disk is gone')
  t.is(lines[3], 'damaged  3 of the lines of a run are not valid events')
})
