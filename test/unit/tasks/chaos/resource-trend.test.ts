import test from 'ava'
import { resourceTrend, type Usage } from '../../../../src/tasks/chaos/peer-process.ts'

/** A process whose memory grows by so many bytes a second, after a first minute in which it grows much faster. */
const history = (seconds: number, growth: number): Usage[] =>
  Array.from({ length: seconds }, (_, second) => ({
    at: 1000 * second,
    processorMs: second,
    resident: 1e8 + 1e6 * Math.min(second, 60) + growth * second,
    heap: 1e7,
    handles: 20 + (second % 2),
    connections: second < seconds - 1 ? 7 : 0, // it ends
  }))

test('the trend is that after the first minute, of the processes that lived long', t => {
  const trend = resourceTrend([history(300, 10), history(300, 10), history(100, 1e6)])!
  t.is(trend.processes, 2)
  t.is(Math.round(trend.memory.perHour), 36_000)
  t.true(Math.abs(trend.handles.perHour) < 1)
  t.is(trend.connections.value, 7)
  t.is(resourceTrend([history(100, 1)]), undefined)
})
