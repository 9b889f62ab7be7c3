import test from 'ava'
import { random } from '../../../../src/core/math/random.ts'
import { sumOfSquares } from '../../../../src/core/vectors/vector.ts'
import { sparseFormat } from '../../../../src/exchange/compression/compressor.ts'
import { type ErrorFeedback, errorFeedback } from '../../../../src/exchange/compression/error-feedback.ts'
import { encodeOnce, type WireFormat, wireFormat } from '../../../../src/exchange/compression/wire-format.ts'

const LENGTH = 2000

const formats: Record<string, (message: string) => WireFormat> = {
  ...Object.fromEntries((['float16', 'int8', 'int4'] as const).map(codec => [codec, () => wireFormat(codec)])),
  'top-k': sparseFormat('top-k', 0.01, 'int8'),
  'random-k': sparseFormat('random-k', 0.05, 'int8'),
}

const feedbackOf = (length = LENGTH) => errorFeedback(() => new Float32Array(length))

function normals(name: string): () => Float32Array {
  const stream = random(name)
  return () => Float32Array.from({ length: LENGTH }, () => stream.normal())
}

/** One round. Returns what arrives. */
function send(feedback: ErrorFeedback, format: WireFormat, values: ArrayLike<number>): Float32Array {
  const sent = Float32Array.from(values)
  feedback.begin()
  const encoded = feedback.encode(encodeOnce, format, sent)
  const arrived = new Float32Array(sent.length)
  const decoder = format.encoding.decoder(arrived)
  for (const chunk of encoded.encoding.encode(sent)) decoder.write(chunk)
  decoder.end()
  feedback.commit()
  return arrived
}

/** All that is left, once it is sent exactly. */
const rest = (feedback: ErrorFeedback, length = LENGTH) =>
  send(feedback, wireFormat('float32'), new Float32Array(length))

for (const [name, format] of Object.entries(formats)) {
  test(`${name}: what arrived and what is left add up to what was given`, t => {
    const feedback = feedbackOf()
    const next = normals(name)
    const missing = new Float64Array(LENGTH)
    const count = (sign: number, values: Float32Array) => {
      for (let i = 0; i < LENGTH; i++) missing[i]! += sign * values[i]!
    }
    for (let message = 0; message < 200; message++) {
      const delta = next()
      count(1, delta)
      count(-1, send(feedback, format(String(message)), delta))
    }
    t.true(missing.some(value => Math.abs(value) > 1e-4))
    count(-1, rest(feedback))
    t.true(missing.every(value => Math.abs(value) < 1e-4))
  })
}

test('a biased encoding arrives in the end: what is left of a constant delta stays bounded', t => {
  const delta = normals('constant')()
  const left = (messages: number) => {
    const feedback = feedbackOf()
    for (let message = 0; message < messages; message++) send(feedback, sparseFormat('top-k', 0.02, 'int8')(''), delta)
    return Math.sqrt(sumOfSquares(rest(feedback)))
  }
  t.true(left(1000) < 1.05 * left(500))
})

test('a round that failed or was begun again changes nothing', t => {
  const feedback = feedbackOf(4)
  const format = sparseFormat('top-k', 0.5, 'float32')('')
  t.deepEqual([...send(feedback, format, [4, 3, 2, 1])], [4, 3, 0, 0])
  feedback.begin()
  feedback.encode(encodeOnce, format, Float32Array.of(9, 9, 9, 9))
  feedback.begin()
  t.throws(() => feedback.encode(encodeOnce, format, Float32Array.of(1, Number.NaN, 1, 1)), { code: 'VALUES_INVALID' })
  t.deepEqual([...send(feedback, format, [0, 0, 0, 5])], [0, 0, 2, 6])
})

test('parts of a vector have their own rest', t => {
  const feedback = feedbackOf(4)
  const format = sparseFormat('top-k', 0.5, 'float32')('')
  feedback.begin()
  feedback.encode(encodeOnce, format, Float32Array.of(1, 2), 2)
  feedback.encode(encodeOnce, format, Float32Array.of(4, 3), 0)
  feedback.commit()
  t.deepEqual([...rest(feedback, 4)], [0, 3, 1, 0])
})

test('a round in which nothing is sent keeps what is left', t => {
  const feedback = feedbackOf(4)
  send(feedback, sparseFormat('top-k', 0.5, 'float32')(''), [4, 3, 2, 1])
  feedback.begin()
  feedback.commit()
  t.deepEqual([...rest(feedback, 4)], [0, 0, 2, 1])
})
