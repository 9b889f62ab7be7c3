import test from 'ava'
import { random } from '../../../../src/core/math/random.ts'
import { createArena } from '../../../../src/core/vectors/arena.ts'
import { sumOfSquares } from '../../../../src/core/vectors/vector.ts'
import { int6 } from '../../../../src/exchange/compression/int6.ts'

const arena = createArena()
const encode = (values: Float32Array): Buffer => Buffer.concat([...int6.encode(values)])

function decode(bytes: Uint8Array, into: Float32Array, chunk = bytes.length): Float32Array {
  const decoder = int6.decoder(into)
  for (let at = 0; at < bytes.length; at += chunk) decoder.write(bytes.subarray(at, at + chunk))
  decoder.end()
  return into
}

function normal(length: number, scale = 1): Float32Array {
  const [stream, values] = [random(length), arena.floats(length)]
  for (let i = 0; i < length; i++) values[i] = scale * stream.normal()
  return values
}

const distance = (a: Float32Array, b: Float32Array): number =>
  Math.sqrt(sumOfSquares(a.map((value, i) => value - b[i]!)) / sumOfSquares(b))

test('6.25 bits keep values of any size within 3%, and the SIMD loops agree with the plain ones to the bit', t => {
  for (const [length, scale] of [
    [64, 1],
    [1000, 1e-20],
    [1000, 1e30],
    [90_001, 1],
  ] as const) {
    const values = normal(length, scale)
    const bytes = encode(values)
    t.is(bytes.length, 4 + 50 * Math.ceil(length / 64))
    t.true(bytes.equals(encode(Float32Array.from(values))))
    const plain = decode(bytes, new Float32Array(length))
    t.true(distance(plain, values) < 0.03, `${distance(plain, values)}`)
    for (const chunk of [length < 2000 ? 3 : 777, bytes.length])
      t.is(distance(decode(bytes, arena.floats(length), chunk), plain), 0)
  }
})

test('the neighbours of a channel that is 100 times larger survive, where 6 bits without rotation would erase them', t => {
  const values = normal(6400)
  for (let i = 0; i < values.length; i += 64) values[i] = 100
  const small = (all: Float32Array) => all.filter((_, i) => i % 64 > 0)
  t.true(distance(small(decode(encode(values), arena.floats(6400))), small(values)) < 0.2)
})

test('rows of zeros stay zeros, and the same row gets other errors in another message', t => {
  const values = normal(192).fill(0, 64, 128)
  const first = decode(encode(values), arena.floats(192))
  t.is(sumOfSquares(first.subarray(64, 128)), 0)
  const second = decode(encode(values.subarray(0, 64)), arena.floats(64))
  t.true(distance(second, first.subarray(0, 64)) > 0.01)
})

test('values that are not finite, scales that could overflow and wrong lengths are refused', t => {
  for (const floats of [(length: number) => arena.floats(length), (length: number) => new Float32Array(length)]) {
    for (const bad of [Number.NaN, Infinity, 3e38])
      t.throws(() => encode(floats(128).fill(bad, 70, 71)), { code: 'VALUES_INVALID' })
    const bytes = Buffer.alloc(54, 0xff)
    t.throws(() => decode(bytes, floats(64)), { code: 'VALUES_INVALID' })
    bytes.fill(0).writeUInt16LE(0x7b80, 4)
    t.true(decode(bytes, floats(64)).every(Number.isFinite))
    for (const length of [0, 128]) t.throws(() => decode(bytes, floats(length)), { code: 'MESSAGE_INVALID' })
  }
})
