import test from 'ava'
import { formatRough } from '../../../src/tasks/format.ts'

test('a rough number has three significant digits, and no exponent from a thousand on', t => {
  t.deepEqual([0.012345, 5, 999.4, 999.6, 74_321].map(formatRough), ['0.0123', '5.00', '999', '1000', '74300'])
})
