import { appendFile } from 'node:fs/promises'
import test from 'ava'
import type { TelemetryEvent } from '../../../../../src/core/events/telemetry.ts'
import { watchBase } from '../../../../../src/peer/transfer/models/watch-base.ts'
import { fileWith } from '../../../../support/data-files.ts'
import { until } from '../../../../support/until.ts'

test('a base that is written to during a run gets a warning', async t => {
  const path = fileWith('weights', 'weights')
  const tensor = { path, offset: 0, format: 'F32', shape: [1], order: { kind: 'same' } } as const
  const events: TelemetryEvent[] = []
  using _ = watchBase({ tensors: { a: tensor, b: tensor } }, { record: event => void events.push(event) })
  // The first look at the file may come after the first write.
  await until(() => appendFile(path, 'more').then(() => events.length > 0))
  t.deepEqual(
    events.map(event => event.type === 'warning' && event.reason),
    ['base-changed'],
  )
})
