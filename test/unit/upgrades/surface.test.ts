import test from 'ava'
import { describeSize, rises } from '../../surface/size.ts'
import { Surface } from '../../surface/surface.ts'

const breaks = (before: string, after: string): string[] => Surface.parse(after).breaks(Surface.parse(before))

test('removals, lost types and new requirements are breaks', t => {
  t.deepEqual(breaks('a :: string\nb :: string', 'a :: string'), ['b was removed'])
  t.deepEqual(breaks('a :: number | string', 'a :: string'), ['a lost number'])
  t.deepEqual(breaks('a :: object', 'a :: object | requires b'), ['a now requires b'])
})

test('additions and dropped requirements are not', t => {
  t.deepEqual(breaks('a :: string', 'a :: object | requires b | string\na.b :: number'), [])
  t.deepEqual(breaks('a :: object | requires b', 'a :: object'), [])
})

test('every count is printed with its change, and only one that has risen needs to be accepted', t => {
  const [now, earlier] = [
    { lines: 90, flags: 12, warnings: 7 },
    { lines: 100, flags: 11, warnings: 7 },
  ]
  t.deepEqual(describeSize(now, earlier), ['lines: 90 (-10)', 'flags: 12 (+1)', 'warnings: 7 (unchanged)'])
  t.deepEqual(rises(now, earlier), ['flags rose to 12'])
})
