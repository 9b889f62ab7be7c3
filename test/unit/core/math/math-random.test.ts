import test from 'ava'
import { random, withMathRandom } from '../../../../src/core/math/random.ts'

test.serial('Math.random follows the stream during the task and is always restored', t => {
  const original = Math.random
  const draw = () => withMathRandom(random('draws'), () => [Math.random(), Math.random()])
  const stream = random('draws')
  t.deepEqual(draw(), [stream.next(), stream.next()])
  t.deepEqual(draw(), draw())
  t.throws(() =>
    withMathRandom(random('draws'), () => {
      throw new Error('a fault of the task')
    }),
  )
  t.is(Math.random, original)
})
