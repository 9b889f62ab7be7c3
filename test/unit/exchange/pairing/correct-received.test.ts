import test from 'ava'
import { random } from '../../../../src/core/math/random.ts'
import { systemClock } from '../../../../src/core/time/clock.ts'
import { rootMeanSquare } from '../../../../src/core/vectors/vector.ts'
import { boundsLength } from '../../../../src/exchange/compression/codec.ts'
import { correctReceived } from '../../../../src/exchange/pairing/correct-received.ts'
import { halfCorrection } from '../../../../src/exchange/pairing/correction.ts'

test('slices give what the whole gives', async t => {
  const stream = random('slices')
  const own = Float32Array.from({ length: 300_007 }, () => stream.normal())
  const received = own.map(value => value + 0.3 * stream.normal())
  const bounds = Float32Array.from({ length: boundsLength(own.length) }, () => 0.1 * stream.next())
  const whole = received.slice()
  halfCorrection(whole, own, bounds)
  const { distance, size } = await correctReceived('partner', received, own, bounds, systemClock)
  t.true(received.every((value, i) => value === whole[i]))
  t.true(Math.abs(distance / (2 * rootMeanSquare(whole)) - 1) < 1e-4)
  t.true(Math.abs(size / rootMeanSquare(own) - 1) < 1e-4)
})

test('damaged values are blamed on the side that has them', async t => {
  const filled = (value: number) => new Float32Array(64).fill(value)
  const correct = (ours: number, theirs: number) =>
    correctReceived('partner', filled(theirs), filled(ours), Float32Array.of(0), systemClock)
  await t.throwsAsync(correct(Number.NaN, 1), { code: 'VALUES_INVALID' })
  await t.throwsAsync(correct(1, 1e30), { code: 'MESSAGE_INVALID' })
})
