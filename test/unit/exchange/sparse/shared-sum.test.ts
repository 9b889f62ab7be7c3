import test from 'ava'
import { updatesIn } from '../../../../src/core/events/log-counts.ts'
import { random } from '../../../../src/core/math/random.ts'
import { systemClock } from '../../../../src/core/time/clock.ts'
import { sharedFloats } from '../../../../src/core/vectors/parameters.ts'
import { cutRanges } from '../../../../src/exchange/sparse/ranges.ts'
import { Selector } from '../../../../src/exchange/sparse/selection.ts'
import { SharedSum, type SparseComponents } from '../../../../src/exchange/sparse/shared-sum.ts'
import type { Update } from '../../../../src/exchange/sparse/update.ts'

test('a copy that has to wait holds no update that came after it was asked for', async t => {
  const length = 256
  const ranges = cutRanges([{ offset: 0, length, shape: [length] }])
  const ports = { clock: systemClock, random: random(0), allocate: sharedFloats }
  const given = { ...ports, ranges, parameters: ports, transport: { id: 'a' }, sites: () => [] }
  const [sum, range] = [new SharedSum(given as unknown as SparseComponents), ranges[0]!]
  await sum.reset({ base: 'start', counts: {} }, new Float32Array(length))
  const change = sharedFloats(range.length).fill(1, 0, 4)
  const { chunks } = await new Selector(ports, length).select(range, change, 0.1)
  const none = new Uint8Array()
  const update = { part: range, chunks, sums: none, directions: none } as unknown as Update
  const add = (number: number): void => sum.add({ log: sum.own, number, body: none, signature: none }, update)
  const [asked, later] = [new Float32Array(length), new Float32Array(length)]

  add(0)
  const disk = Promise.withResolvers<void>()
  void sum.copy({ length, read: async () => {}, write: () => disk.promise })
  void sum.fold(range)
  const copying = sum.copy(asked)
  add(1)
  disk.resolve()
  t.deepEqual([updatesIn(await copying), updatesIn(await sum.copy(later))], [1, 2])
  t.deepEqual([asked[0], later[0]], [1, 2])
})
