import test from 'ava'
import { rawBytes } from '../../../../src/core/bytes/raw-bytes.ts'
import { random } from '../../../../src/core/math/random.ts'
import { layoutParameters } from '../../../../src/core/model/layout.ts'
import { createArena, simdFor } from '../../../../src/core/vectors/arena.ts'
import {
  addExactly,
  checkPlaces,
  discount,
  fromWords,
  subtract,
  toWords,
} from '../../../../src/exchange/sparse/entries.ts'
import { MomentSums } from '../../../../src/exchange/sparse/moment-sums.ts'
import { CHUNK, cutRanges, lengthOf } from '../../../../src/exchange/sparse/ranges.ts'
import { addUnsent, narrow, newUnsent, widen } from '../../../../src/exchange/sparse/unsent.ts'
import { decodeUpdate, densityFor, encodeUpdate, mostBytes } from '../../../../src/exchange/sparse/update.ts'
import { UpdateBound } from '../../../../src/exchange/sparse/update-bound.ts'
import { logOf, UpdateStore } from '../../../../src/exchange/sparse/update-store.ts'
import { clock, noise, updateOf } from '../../../support/sparse-updates.ts'

const tensorsOf = (...shapes: number[][]) =>
  layoutParameters(shapes.map((shape, i) => ({ name: `${i}`, part: 'all', shape }))).tensors
const ranges = cutRanges(tensorsOf([7], [101, 499]))
const range = ranges[0]!
const plainly = (length: number): Float32Array => new Float32Array(length)
const moments = new MomentSums(ranges, plainly, clock)

test('parts cover every value once, and no chunk spans two tensors', t => {
  for (const shapes of [[[]], [[3], [50_257, 768], [768], [5, 3, 3, 3], [2, 100_000], [70_001]], [[250_000, 4000]]]) {
    const tensors = tensorsOf(...shapes)
    const cut = cutRanges(tensors)
    const chunks = cut.flatMap(({ offset, chunks }) => chunks.map(({ start, end }) => [offset + start, offset + end]))
    t.true(chunks.every(([start], i) => start === (chunks[i - 1]?.[1] ?? 0)))
    t.true(tensors.every(({ offset, length }) => chunks.some(([, end]) => end === offset + length)))
    t.true(cut.every(({ length, chunks }) => length === lengthOf(chunks) && length < 1.01 * 2 ** 24))
  }
})

test('an update has each tensor’s largest values with their signs, in the bytes that were allowed', async t => {
  const values = noise(range.length, 'a')
  for (const bytes of [300, 3000]) {
    const body = encodeUpdate(await updateOf(range, values, densityFor(range, bytes)))
    t.true(body.length > 0.8 * bytes && body.length < 1.15 * bytes, `${body.length}`)
    const sent = new Float32Array(range.length)
    for (const chunk of (await decodeUpdate(body, ranges, clock)).chunks) addExactly(sent, chunk)
    for (const { start, end } of range.tensors) {
      const [own, taken] = [values.subarray(start, end), sent.subarray(start, end)]
      const least = Math.min(...own.filter((_, i) => taken[i] !== 0).map(Math.abs))
      t.true(least < Infinity)
      t.true(
        own.every((value, i) => (taken[i] === 0 ? Math.abs(value) < least : Math.abs(taken[i]! / value - 1) < 0.5)),
      )
    }
  }
})

test('values of equal size do not overrun the limit', async t => {
  const body = encodeUpdate(await updateOf(range, new Float32Array(range.length).fill(0.01), 1 / 8))
  t.true(body.length > range.length / 20 && body.length <= mostBytes(range))
})

test('SIMD and plain loops give the same bytes', async t => {
  const arena = createArena()
  const values = arena.floats(range.length)
  values.set(noise(range.length, 'b'))
  t.deepEqual(
    encodeUpdate(await updateOf(range, values, 0.1, length => arena.floats(length))),
    encodeUpdate(await updateOf(range, values.slice(), 0.1)),
  )
})

test('SIMD and plain loops apply entries and share moments to the same bits', async t => {
  const arena = createArena()
  const odd = cutRanges(tensorsOf([1301], [37, 499], [11, 64]))[0]!
  for (const density of [0.001, 0.03, 0.25, 1]) {
    const inArena = (length: number): Float32Array => arena.floats(length)
    const memories = [
      [plainly, plainly],
      [inArena, plainly],
      [inArena, inArena],
    ] as const
    const [plain, ...others] = memories.map(async ([allocate, allocateLong]) => {
      const [values, base] = [allocate(odd.length), allocate(odd.length)]
      const [shared, halves] = [allocateLong(odd.length), newUnsent(odd.length, allocateLong)]
      shared.set(noise(odd.length, 'shared', 5))
      values.set(noise(odd.length, 'c'))
      narrow(noise(odd.length, 'unsent'), halves)
      const { chunks } = await updateOf(odd, values, density, allocate)
      for (const chunk of chunks) {
        addExactly(shared, chunk, simdFor(0, values))
        discount(halves, chunk, 0.3, simdFor(0, values))
        subtract(values, chunk, 0.7)
      }
      addUnsent(base, shared, halves, 0.45)
      narrow(values, halves)
      values.set(values.map(Math.abs))
      const sums = new MomentSums([odd], allocate, clock)
      const own = await sums.measure(odd, values)
      await sums.aimAtSwarm(odd, values, own, [own.codes.map((code, i) => code + 20 * Number(i % 30 === 0))])
      return Buffer.concat([values, base, shared, halves, ...chunks.map(({ places }) => places)].map(rawBytes))
    })
    for (const other of others) t.true((await other).equals(await plain!), `density ${density}`)
  }
})

test('SIMD and plain loops turn entries into the same words for a device, and back', async t => {
  const room = createArena().floats(CHUNK)
  const scratches = [new Uint32Array(CHUNK), new Uint32Array(room.buffer, room.byteOffset, CHUNK)]
  for (const density of [0.001, 0.013, 0.25])
    for (const chunk of (await updateOf(range, noise(range.length, 'words'), density)).chunks) {
      const [plain, fast] = [new Uint16Array(chunk.count), new Uint16Array(chunk.count)]
      toWords(chunk, plain)
      toWords(chunk, fast, simdFor(0, room))
      t.deepEqual(fast, plain)
      for (const scratch of scratches) {
        const codes = new Uint8Array(chunk.codes.length)
        const places = fromWords(plain, chunk.end - chunk.start, codes, scratch)
        t.true(Buffer.concat([places, codes]).equals(Buffer.concat([chunk.places, chunk.codes])))
      }
    }
})

test('SIMD and plain loops refuse the same damaged places', async t => {
  const simd = simdFor(0, createArena().floats(1))
  const chunk = (await updateOf(cutRanges(tensorsOf([1501]))[0]!, noise(1501, 'd'), 0.1)).chunks[0]!
  const isValid = (...checked: Parameters<typeof checkPlaces>): boolean => {
    try {
      checkPlaces(...checked)
      return true
    } catch {
      return false
    }
  }
  const damaged = [...chunk.places].flatMap((byte, at) =>
    [1, 3, 12, 48, 192, 255].map(bits => ({ ...chunk, places: chunk.places.with(at, byte ^ bits) })),
  )
  damaged.push({ ...chunk, places: chunk.places.slice(), count: 65_535 })
  const verdicts = damaged.map(each => isValid(each))
  t.is(new Set(verdicts).size, 2)
  t.deepEqual(
    damaged.map(each => isValid(each, simd)),
    verdicts,
  )
})

test('updates add up to the same bits in any order', async t => {
  const updates = await Promise.all(
    [1e-5, 1e-3, 1e-2, 0.1, 0.3].map(async size =>
      decodeUpdate(encodeUpdate(await updateOf(range, noise(range.length, `${size}`, size), 1 / 8)), ranges, clock),
    ),
  )
  const sums = [1, 2, 3].map(seed => {
    const values = noise(range.length, 'start')
    for (const chunk of random(seed).shuffle(updates.flatMap(({ chunks }) => chunks))) addExactly(values, chunk)
    return Buffer.from(values.buffer)
  })
  t.true(sums.every(sum => sum.equals(sums[0]!)))
})

test('the store drops the oldest updates beyond its limit', t => {
  const store = new UpdateStore(35_000)
  const log = logOf({ author: 'a', session: '1' })
  for (let number = 0; number < 10; number++)
    store.add({ log, number, body: new Uint8Array(10_000), signature: new Uint8Array() })
  t.deepEqual(store.kept, { [log.id]: 3 })
  t.deepEqual(
    [6, 7].map(number => store.get(log.id, number)?.number),
    [undefined, 7],
  )
})

test('a row that only another site trains gets half of the mean moment at once, but no more than honest sites have', async t => {
  const [small] = cutRanges(tensorsOf([2, 2]))
  for (const theirs of [4, 4 * 2 ** 12]) {
    const own = Float32Array.of(4, 4, 0, 0)
    const { codes } = await moments.measure(small!, Float32Array.of(0, 0, theirs, theirs))
    await moments.aimAtSwarm(small!, own, await moments.measure(small!, own), [codes])
    t.deepEqual([...own], [2, 2, 1, 1])
  }
})

test('sharing moments that are equal everywhere changes nothing, also between two codes', async t => {
  const [small] = cutRanges(tensorsOf([2, 2]))
  const own = Float32Array.of(1.1, 1.1, 1.1, 1.1)
  const sums = await moments.measure(small!, own)
  await moments.aimAtSwarm(small!, own, sums, [sums.codes])
  t.true(own.every(value => Math.abs(value - 1.1) < 1e-6))
})

test('what another site has done is taken off the unsent change, but never beyond zero', async t => {
  const { chunks } = await updateOf(cutRanges(tensorsOf([5]))[0]!, Float32Array.of(2, 2, 2, -2, -2), 1)
  const unsent = Float32Array.of(5, 1, -3, -3, 0)
  const halves = new Uint16Array(5)
  narrow(unsent, halves)
  discount(halves, chunks[0]!)
  widen(halves, unsent)
  t.deepEqual([...unsent], [3, 0, -3, -1, 0])
})

test('a site that is warming up does not refuse the others', async t => {
  const [tiny, usual] = [
    await updateOf(range, noise(range.length, 'a', 1e-5), 0.01),
    await updateOf(range, noise(range.length, 'b'), 0.01),
  ]
  const bound = new UpdateBound(1)
  const admits = (author: string) => bound.admits(author, usual, { isRelayed: false, isFirst: false, modelNorm: 1 })
  bound.meet(['own', 'a', 'b'])
  bound.note('own', tiny, true)
  t.true(admits('a'))
  for (let i = 0; i < 10; i++) bound.note('own', tiny, false)
  t.deepEqual(['a', 'b', 'a'].map(admits), [false, true, true])
})
