import test from 'ava'
import { layoutParameters } from '../../../../src/core/model/layout.ts'
import { createArena } from '../../../../src/core/vectors/arena.ts'
import { dotProduct, sumOfSquares } from '../../../../src/core/vectors/vector.ts'
import { ChangeSample, meanCosine } from '../../../../src/exchange/sparse/change-sample.ts'
import { Directions, directionsLength } from '../../../../src/exchange/sparse/directions.ts'
import { cutRanges } from '../../../../src/exchange/sparse/ranges.ts'
import { narrow, widen } from '../../../../src/exchange/sparse/unsent.ts'
import { noise } from '../../../support/sparse-updates.ts'

const [ROWS, COLUMNS] = [61, 83]
const range = cutRanges(layoutParameters([{ name: 'w', part: 'all', shape: [ROWS, COLUMNS] }]).tensors)[0]!
const plainly = (length: number): Float32Array => new Float32Array(length)

function outerProduct(seed: string) {
  const [left, right] = [noise(ROWS, `left ${seed}`, 1), noise(COLUMNS, `right ${seed}`, 1)]
  return plainly(range.length).map((_, i) => left[Math.floor(i / COLUMNS)]! * right[i % COLUMNS]!)
}

const plus = (a: Float32Array, b: Float32Array, scale = 1) => a.map((value, i) => value + scale * b[i]!)
const shareOf = (direction: Float32Array, values: Float32Array) =>
  dotProduct(direction, values) / sumOfSquares(direction)

function separate(change: Float32Array, heard: Int8Array[] = [], allocate = plainly, keep = 1) {
  const [values, proposed] = [allocate(range.length), new Int8Array(directionsLength(range))]
  values.set(change)
  const putBack = new Directions([range], allocate).takeOut(range.blocks[0]!, values, heard, proposed)!
  const rest = Float32Array.from(values)
  putBack(1, keep)
  return { rest, whole: Float32Array.from(values), proposed }
}

test('the leading direction is taken out, and can be put back', t => {
  const [leading, detail] = [outerProduct('a'), noise(range.length, 'detail', 0.3)]
  const { rest, whole } = separate(plus(leading, detail))
  t.true(Math.abs(shareOf(leading, rest)) < 0.01)
  t.true(shareOf(detail, rest) > 0.95)
  t.true(sumOfSquares(plus(whole, plus(leading, detail), -1)) < 1e-8)
})

test('a site damps the direction that the sites share, whatever its sign, and not its own', t => {
  const [common, own] = [outerProduct('common'), outerProduct('own')]
  const { proposed } = separate(common)
  const { rest } = separate(plus(common, own, 3), [proposed, proposed.map(code => -code)])
  t.true(Math.abs(shareOf(common, rest)) < 0.01)
  t.true(shareOf(own, rest) > 2.7)
})

test('a change of zeros stays finite', t => {
  t.is(sumOfSquares(separate(plainly(range.length)).whole), 0)
})

test('SIMD and plain loops separate and round to the same bits', t => {
  const arena = createArena()
  const [simd, plain] = [(length: number) => arena.floats(length), plainly].map(allocate => {
    const unsent = allocate(range.length)
    unsent.set(noise(range.length, 'unsent'))
    const halves = new Uint16Array(range.length)
    narrow(unsent, halves, 0.3)
    widen(halves, unsent)
    return separate(unsent, [], allocate, 1.7)
  })
  t.deepEqual(simd, plain)
})

test('sketches tell the cosine between changes', t => {
  for (const cosine of [0, 0.5, 1]) {
    const sketches = [...'abcdef'].map(site => {
      const sample = new ChangeSample({ start: 0, end: range.length })
      sample.onCompared(
        0,
        plus(noise(range.length, 'common', cosine ** 0.5), noise(range.length, site, (1 - cosine) ** 0.5)),
      )
      return sample.sketch
    })
    t.true(Math.abs(meanCosine(sketches[0]!, sketches.slice(1))! - cosine) < 0.1, `${cosine}`)
  }
})

test('a head that is trained beside LoRA matrices counts as part of the adapter, also in a range of its own', t => {
  const rangesOf = (...names: string[]) =>
    cutRanges(layoutParameters(names.map(name => ({ name, part: 'all', shape: [256, 512] }))).tensors)
  t.like(rangesOf('layer.lora_A.weight', 'head.weight'), [{ isAdapter: true }, { isAdapter: true }])
  t.like(rangesOf('layer.weight', 'head.weight'), [{ isAdapter: false }, { isAdapter: false }])
})
