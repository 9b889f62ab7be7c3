import test from 'ava'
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
