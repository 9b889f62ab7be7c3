import test from 'ava'
import { random } from '../../../../src/core/math/random.ts'
import { signs } from '../../../../src/exchange/compression/signs.ts'

const encoded = (values: Float32Array) => new Uint8Array(Buffer.concat([...signs.encode(values)]))

function decoded(bytes: Uint8Array, length: number, cut = bytes.length): Float32Array {
  const into = new Float32Array(length)
  const decoder = signs.decoder(into)
  for (let at = 0; at < bytes.length; at += cut) decoder.write(bytes.subarray(at, at + cut))
  decoder.end()
  return into
}

test('each value comes out with its sign and the mean magnitude of its block', t => {
  const values = Float32Array.from({ length: 259 }, (_, i) => (i < 256 ? (i % 2 ? -1 : 3) : 10 * (i - 258)))
  const expected = [...Array.from({ length: 256 }, (_, i) => (i % 2 ? -2 : 2)), -10, -10, 10]
  t.is(encoded(values).length, 4 + 32 + 4 + 1)
  t.deepEqual([...decoded(encoded(values), 259)], expected)
})

test('bytes may be cut anywhere, and about a third of the squares of normal values is left out', t => {
  const stream = random(1)
  const values = Float32Array.from({ length: 300_001 }, () => stream.normal())
  const bytes = encoded(values)
  t.is(bytes.length, signs.encodedLength(values.length))
  const left = decoded(bytes, values.length, 7).reduce((sum, value, i) => sum + (value - values[i]!) ** 2, 0)
  t.true(Math.abs(left / values.length - (1 - 2 / Math.PI)) < 0.01)
})

test('what no encoder writes is refused', t => {
  const withMagnitude = (magnitude: number) => Uint8Array.of(...new Uint8Array(Float32Array.of(magnitude).buffer), 0)
  for (const magnitude of [-1, Number.NaN, Infinity]) {
    t.throws(() => decoded(withMagnitude(magnitude), 8), { code: 'VALUES_INVALID' })
  }
  t.throws(() => decoded(withMagnitude(1), 9), { code: 'MESSAGE_INVALID' })
  t.throws(() => decoded(new Uint8Array(6), 8), { code: 'MESSAGE_INVALID' })
  t.throws(() => encoded(Float32Array.of(1, Number.NaN)), { code: 'VALUES_INVALID' })
})
