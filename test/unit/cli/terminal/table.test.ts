import test from 'ava'
import { tableWithin } from '../../../../src/cli/terminal/table.ts'

test('a table omits columns that do not fit', t => {
  const [titles, rows] = [['arm', 'loss', 'idle'], [['gossip', 2.5, '10%']]]
  t.deepEqual(tableWithin(18, titles, rows), ['arm     loss  idle', 'gossip   2.5  10%'])
  t.deepEqual(tableWithin(17, titles, rows), ['arm     loss', 'gossip   2.5'])
  t.deepEqual(tableWithin(5, titles, rows), ['arm     loss', 'gossip   2.5'])
})
