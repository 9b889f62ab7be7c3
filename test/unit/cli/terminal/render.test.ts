import { stripVTControlCharacters } from 'node:util'
import test from 'ava'
import { sparkline } from '../../../../src/cli/terminal/chart.ts'
import {
  colorPaint,
  type Paint,
  pad,
  paintFor,
  plainPaint,
  textWidth,
  truncate,
} from '../../../../src/cli/terminal/line.ts'
import { plainView } from '../../../../src/cli/terminal/peer-view.ts'
import { renderPeer } from '../../../../src/cli/terminal/render-peer.ts'
import { renderMoment, renderPlain } from '../../../../src/cli/terminal/render-plain.ts'
import { renderSwarm } from '../../../../src/cli/terminal/render-swarm.ts'
import { WatchedSwarm } from '../../../../src/cli/terminal/watched-swarm.ts'
import type { Recorded } from '../../../../src/core/events/telemetry.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { exchangeEvent, stepEvent, steps } from '../../run/records/events.ts'

const ESCAPE = '\u001b'
const time = 1_700_000_000_000

/** A peer with a value in every field, and with very long and malicious text. */
function busyPeer(by: string): Recorded[] {
  return [
    ...steps(300, { by, wallMs: 50_000 }),
    exchangeEvent({ by, bytesSent: 123_456_789, bytesReceived: 987_654_321 }),
    ...(['busy', 'unreachable', 'timed-out', 'broken', 'no-partner'] as const).map(outcome =>
      exchangeEvent({ by, outcome, staleness: 12_345 }),
    ),
    { type: 'membership', change: 'joined', peer: 'x', live: 123, time, by },
    { type: 'evaluation', step: 0, loss: 5.5, metrics: {}, tokens: 4096, time, by },
    { type: 'evaluation', step: 100, loss: 2.5, metrics: {}, tokens: 4096, time, by },
    { type: 'state', state: 'lingering', detail: `模型 训练 👍 ${'long '.repeat(40)}${ESCAPE}[2J\n\r\tx`, time, by },
    { type: 'warning', reason: 'r', message: `bad ${ESCAPE}]0;title\u0007 ${'word '.repeat(50)}`, time, by },
  ]
}

function swarmOf(events: readonly Recorded[], totalSteps?: number): WatchedSwarm {
  const specification = totalSteps === undefined ? undefined : parseSpecification(`steps: ${totalSteps}`)
  const swarm = new WatchedSwarm(specification)
  for (const event of events) swarm.add(event)
  return swarm
}

const freshPeer: Recorded = { type: 'state', state: 'connecting', time, by: 'peer-new' }
const peers = [...busyPeer('12D3KooWaaaaaaaaaaaaaaaaaaaaaa'), freshPeer, ...busyPeer('猫猫猫猫猫猫猫猫猫')]

function renderAll(columns: number, rows: number, paint: Paint): string[][] {
  const options = { columns, rows, paint }
  return [undefined, 600, 1_000_000_000].flatMap(totalSteps => {
    const swarm = swarmOf(peers, totalSteps)
    return [
      ...swarm.summaries().map(peer => renderPeer(peer, swarm.state(), options)),
      renderSwarm(swarm.state(), options),
      renderSwarm(swarmOf([], totalSteps).state(), options),
    ]
  })
}

test('output fits the terminal at any size', t => {
  for (const columns of [1, 2, 5, 11, 20, 33, 40, 79, 80, 81, 120, 200]) {
    for (const rows of [1, 2, 3, 5, 24]) {
      for (const lines of renderAll(columns, rows, colorPaint)) {
        t.true(lines.length <= Math.max(1, rows - 1), `${lines.length} lines in ${rows} rows`)
        for (const line of lines) {
          const text = stripVTControlCharacters(line)
          t.true(textWidth(text) <= columns, `${textWidth(text)} columns in ${columns}: ${text}`)
          t.notRegex(text, /\p{Cc}/u)
        }
      }
    }
  }
})

test('text is measured in columns and truncated with an ellipsis', t => {
  for (const [text, width] of [
    ['abc', 3],
    ['模型', 4],
    ['👍', 2],
    ['e\u0301', 1],
    ['', 0],
    ['▇━', 2],
  ] as const) {
    t.is(textWidth(text), width, text)
  }
  t.is(truncate('模型训练', 8), '模型训练')
  t.is(truncate('模型训练', 6), '模型…')
  t.is(truncate('abcdef', 3), 'ab…')
  t.deepEqual([pad('ab', 4), pad('ab', -4), pad('abcdef', -4)], ['ab  ', '  ab', 'abc…'])
})

test('plain output has no escape sequences', t => {
  for (const lines of renderAll(80, 24, plainPaint)) t.false(lines.join('').includes(ESCAPE))
  t.true(renderAll(80, 24, colorPaint).flat().join('').includes(ESCAPE))
  const terminal = { isTTY: true, hasColors: () => true }
  t.is(paintFor(terminal, { NO_COLOR: '1' }), plainPaint)
  t.is(paintFor({ ...terminal, isTTY: false }, {}), plainPaint)
  t.is(paintFor(terminal, {}), colorPaint)
})

test('one peer at 80 columns', t => {
  const events = [...steps(200), exchangeEvent(), exchangeEvent(), exchangeEvent({ outcome: 'busy' })]
  const more: Recorded[] = [
    { type: 'state', state: 'training', time, by: 'peer-a' },
    { type: 'membership', change: 'joined', peer: 'peer-b', live: 4, time, by: 'peer-a' },
    { type: 'evaluation', step: 0, loss: 5.5, metrics: {}, tokens: 4096, time, by: 'peer-a' },
    { type: 'evaluation', step: 100, loss: 2.5, metrics: {}, tokens: 4096, time, by: 'peer-a' },
  ]
  const swarm = swarmOf([...events, ...more], 600)
  const [state] = swarm.summaries()
  const lines = renderPeer(state!, swarm.state(), { columns: 80, rows: 24, paint: plainPaint })
  t.deepEqual(lines, [
    'Healthy',
    'training  ━━━━━━━━━━━━━───────────────────────────  200/600 steps  20s left',
    'loss      0.8983  validation 2.5000  from 5.5000  █▇▇▆▆▅▅▄▄▄▃▃▃▃▂▂▂▂▂▁▁▁▁▁',
    'speed     10.2k tokens/s  80% in training steps  102k tokens',
    'peers     4 live  2/3 exchanges  1 busy  staleness 3/3/3',
    'traffic   3 kB sent  2.7 kB received',
  ])
  t.is(
    renderPlain(state!, { steps: 600 }),
    'step 200/600  loss 0.7443  validation 2.5000  10.2k tokens/s  4 live  exchanges 2/3 (1 busy)  staleness 3/3/3  sent 3 kB  20s left',
  )
})

test('with a budget of tokens, progress is that of the swarm', t => {
  const steps = Array.from({ length: 101 }, (_, i) =>
    stepEvent({ step: i + 1, swarmTokens: 1e5 * i, time: time + 200 * i, wallMs: 200, by: 'peer-a' }),
  )
  const specification = parseSpecification('tokens: 20M')
  const swarm = new WatchedSwarm(specification)
  for (const event of [{ type: 'state', state: 'training', time, by: 'peer-a' } as const, ...steps]) swarm.add(event)
  const [state] = swarm.summaries()
  const lines = renderPeer(state!, swarm.state(), { columns: 80, rows: 24, paint: plainPaint })
  t.is(lines[1], 'training  ━━━━━━━━━━━━━━━━────────────────  swarm: 50% of 20.0M tokens  20s left')
  t.regex(renderPlain(state!, specification), /^step 101 {2}swarm: 50% of 20\.0M tokens .* 20s left$/)
  t.regex(
    renderSwarm(swarm.state(), { columns: 80, rows: 9, paint: plainPaint })[1]!,
    /50% of 20\.0M tokens {2}20s left/,
  )
})

test('a swarm has one row per peer, and a count of the rows that do not fit', t => {
  const many = swarmOf(Array.from({ length: 10 }, (_, i) => busyPeer(`peer-${i}`)).flat(), 600)
  const options = { columns: 80, paint: plainPaint }
  const all = renderSwarm(many.state(), { ...options, rows: 24 })
  for (let i = 0; i < 10; i++) t.true(all.some(line => line.startsWith(`peer-${i}`)))
  const some = renderSwarm(many.state(), { ...options, rows: 9 })
  t.is(some.length, 8)
  t.is(some.at(-1), '… and 9 more peers') // two of them known from the others' records only
})

test('a killed peer has no speed, and the verdict is on top', t => {
  const training = (by: string): Recorded => ({ type: 'state', state: 'training', time, by })
  const named = (by: string, name: string): Recorded => ({ type: 'peer', name, time, by })
  const swarm = swarmOf([
    ...[named('id-a', 'anna'), named('id-b', 'ben'), training('id-a'), training('id-b')],
    ...steps(200, { by: 'id-a' }),
    ...steps(100, { by: 'id-b' }),
    { type: 'membership', change: 'lost', peer: 'id-b', live: 1, time: time + 9950, by: 'id-a' },
  ])
  const lines = renderSwarm(swarm.state(), { columns: 80, rows: 24, paint: plainPaint })
  t.regex(lines[0]!, /^ben lost at \d\d:\d\d$/)
  t.regex(lines[1]!, /^1 of 2 peers live/)
  t.regex(lines[2]!, /^10\.2k tokens\/s/)
  t.regex(lines.at(-1)!, /^ben +lost at \d\d:\d\d +100 +\S+ +- /)
})

test('notable events get their own line, without control characters', t => {
  const nameOf = (peer: string) => peer.toUpperCase()
  t.is(renderMoment(steps(1)[0]!, nameOf), undefined)
  t.is(renderMoment(exchangeEvent(), nameOf), undefined)
  t.is(
    renderMoment({ type: 'membership', change: 'lost', peer: 'peer-b', live: 3, time, by: 'peer-a' }, nameOf),
    'PEER-B lost, 3 live',
  )
  t.is(
    renderMoment({ type: 'warning', reason: 'r', message: `a${ESCAPE}[31m\nb`, time, by: 'peer-a' }, nameOf),
    'warning: a b',
  )
})

test('a sparkline spans the range of its values in the given width', t => {
  t.is(sparkline([1, 2, 3, 4, 5, 6, 7, 8], 8), '▁▂▃▄▅▆▇█')
  t.is(sparkline([1, 1, 3, 3], 2), '▁█')
  t.is(sparkline([2, 2], 8), '▁▁')
  t.is(sparkline([], 8), '')
  t.is(sparkline([Number.NaN, 1], 8), '▁')
  t.is(sparkline(Array.from({ length: 101 }, Math.random), 10).length, 10)
})

test('a peer that serves the text of others has no steps left to make, and no calls that it never made', t => {
  const calls = { type: 'calls', partner: 'a', failed: 0, bytesSent: 1, bytesReceived: 1, time, by: 'b' } as const
  const lineOf = (shard: string) => {
    const state: Recorded = { type: 'state', state: 'training', shards: [shard], time, by: 'b' }
    const answered: Recorded = { ...calls, role: 'responder', shard, ms: [5, 5] }
    return renderPlain(swarmOf([state, ...steps(30, { by: 'b' }), answered]).summary('b')!, { steps: 60 })
  }
  t.regex(lineOf('stage-0'), /^step 30\/60 .* left$/)
  const line = lineOf('stage-1')
  t.regex(line, /^step 30 .* {2}2 answered/)
  t.notRegex(line, /left|calls of/)
})

test('a site that waits says for whom, also while it makes no steps', t => {
  const lines: string[] = []
  const view = plainView(line => lines.push(line), { shape: 'peer' })
  const slowest = { peer: 'b', name: 'lab-b', done: 0.625, isAway: false }
  const progress = { type: 'progress', done: 0.64, mostlyWaits: true, without: [], by: 'a' } as const
  view.write({ type: 'state', state: 'training', time, by: 'a' })
  view.write({ ...progress, slowest, millisecondsLeft: 240_000, time })
  view.write({ type: 'state', state: 'lingering', time, by: 'a' })
  view.write({ ...progress, slowest: { ...slowest, isAway: true }, time: time + 6000 })
  view.stop()
  t.deepEqual(lines.slice(1), [
    'step 0  waiting for lab-b (62%)  4m left',
    'finished training; waiting for the other sites',
    'step 0  waiting for lab-b (away, at 62%)',
  ])
})
