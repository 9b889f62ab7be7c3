import test from 'ava'
import { parseEvent } from '../../../../src/run/records/read-events.ts'

const parsed = (event: object): unknown => parseEvent(JSON.stringify({ ...event, time: 1, by: 'anna' }))

test('stored events get the fields that their release did not record, and keep those that it did', t => {
  const evaluation = { type: 'evaluation', step: 1, loss: 2, tokens: 9 }
  const transfer = { type: 'transfer', partner: 'ben', address: '', content: 'parameters', bytes: 4 }
  for (const [event, added, recorded] of [
    [evaluation, { metrics: {} }, { metrics: { accuracy: 1 } }],
    [transfer, { protocol: 'unknown' }, { protocol: 'state' }],
  ] as const) {
    t.deepEqual(parsed(event), { ...event, ...added, time: 1, by: 'anna' })
    t.like(parsed({ ...event, ...recorded }), recorded)
  }
})
