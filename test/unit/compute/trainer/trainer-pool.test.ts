import test from 'ava'
import { TrainerPool } from '../../../../src/compute/trainer/trainer-pool.ts'
import { systemClock } from '../../../../src/core/time/clock.ts'
import { processFolder, tinyTextFile } from '../../../support/tiny-text.ts'
import { tinyTrainerConfig } from '../../../support/tiny-trainer.ts'

test('a closed pool has no running computation, so that its thread can be terminated', async t => {
  const pool = await TrainerPool.open(tinyTrainerConfig(tinyTextFile(processFolder())))
  const { parameters } = await pool.trainer({ partition: 0, stream: 'a', clock: systemClock })
  const order: string[] = []
  const evaluated = () => order.push('evaluated')
  void pool.evaluate(() => parameters).then(evaluated, evaluated)
  await new Promise(setImmediate)
  await pool.close()
  order.push('closed')
  // Long enough for the second validation batch, if it still came.
  for (let turn = 0; turn < 10; turn++) await new Promise(setImmediate)
  t.deepEqual(order, ['closed'])
})

test('an evaluation keeps its parameters while steps and other evaluations take turns with it', async t => {
  const pool = await TrainerPool.open(tinyTrainerConfig(tinyTextFile(processFolder())))
  t.teardown(() => pool.close())
  const { trainer, parameters } = await pool.trainer({ partition: 0, stream: 'a', clock: systemClock })
  const [first, second] = [2, 3].map(scale => parameters.map(value => scale * value))
  const alone = await pool.evaluate(() => first)
  for (const other of [() => pool.evaluate(() => second), () => trainer.run(3, () => {}, new AbortController().signal)])
    t.deepEqual((await Promise.all([pool.evaluate(() => first), other()]))[0], alone)
})
