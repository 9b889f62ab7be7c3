import test from 'ava'
import { random } from '../../../../src/core/math/random.ts'
import { rootMeanSquare } from '../../../../src/core/vectors/vector.ts'
import { ClippingRadius } from '../../../../src/exchange/aggregation/clipping-radius.ts'

const normals = (seed: string, length = 3000) => {
  const stream = random(seed)
  return Float32Array.from({ length }, () => stream.normal())
}
const ownValues = (values: Float32Array) => ({ values, size: rootMeanSquare(values) })
const own = ownValues(normals('own'))

/** A peer that has not moved since, and met these. */
function radiusAfter(distances: Readonly<Record<string, number>>): ClippingRadius {
  const radius = new ClippingRadius()
  radius.begin(own.values)
  for (const [partner, distance] of Object.entries(distances)) radius.met(partner, distance)
  return radius
}

test('it follows the other partners, one entry each: a liar that comes often cannot shift it', t => {
  const radius = radiusAfter({ a: 0.02, b: 0.03, c: 0.04, liar: 5 })
  const before = radius.for('d', own)
  t.true(before >= 0.03 && before <= 0.08, `${before}`)
  for (let i = 0; i < 100; i++) radius.met('liar', 5 + i)
  t.is(radius.for('d', own), before)
  t.true(radius.for('liar', own) < 0.08)
})

test('it allows as much as this peer has moved by itself, and not what others moved it', t => {
  const radius = radiusAfter({ a: 0.001, b: 0.001, c: 0.001 })
  const push = normals('push').map(value => 0.5 * value)
  const moved = ownValues(own.values.map((value, i) => value + push[i]!))
  t.true(radius.for('d', moved) > 0.5)
  radius.begin(own.values, push, 1)
  t.true(radius.for('d', moved) < 0.01)
})

test('a single other partner may be the liar, so it decides nothing', t => {
  t.is(radiusAfter({ liar: 3 }).for('a', own), radiusAfter({ liar: 1e-9 }).for('a', own))
  t.true(radiusAfter({}).for('a', own) < 0.2 * own.size)
})

test('a peer that does not know its own steps follows the first partner that it meets further', t => {
  t.true(new ClippingRadius().for('a', own) > 0.4 * own.size)
})

test('peers whose steps are all noise stay within it, also where some meet seldom', t => {
  const stream = random('walk')
  const peers = Array.from({ length: 3 }, () => ({ values: own.values.slice(), radius: new ClippingRadius() }))
  for (const { values, radius } of peers) radius.begin(values)
  for (let round = 0; round < 60; round++) {
    for (const { values } of peers) for (let i = 0; i < values.length; i++) values[i]! += 0.05 * stream.normal()
    const [a, b] = peers.toSpliced(stream.integer(3), 1) as [(typeof peers)[0], (typeof peers)[0]]
    const half = a.values.map((value, i) => (value - b.values[i]!) / 2)
    const distance = 2 * rootMeanSquare(half)
    for (const { values, radius } of [a, b]) t.true(distance < radius.for('partner', ownValues(values)), `${round}`)
    a.radius.begin(a.values, half, -1)
    b.radius.begin(b.values, half, 1)
    for (const [i, value] of half.entries()) {
      a.values[i]! -= value
      b.values[i]! += value
    }
  }
})

test('a partner beyond any unrelated model moves this peer the less, the further away it is', t => {
  const moved = (distance: number) => distance * radiusAfter({ a: 0.1, b: 0.1 }).weigh('far', distance, own)
  t.true(Math.abs(moved(1.4) - moved(0.2)) < 1e-9)
  t.true(moved(2) < moved(1.4) / 4)
  t.true(moved(4) < 0.6 * moved(2))
})
