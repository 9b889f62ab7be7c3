import test, { type ExecutionContext } from 'ava'
import { buildTrainer } from '../../../../src/compute/trainer/build-trainer.ts'
import type { Trainer } from '../../../../src/compute/trainer/trainer.ts'
import type { TrainerConfig } from '../../../../src/compute/trainer/trainer-config.ts'
import { TrainerPool } from '../../../../src/compute/trainer/trainer-pool.ts'
import { workerTrainer } from '../../../../src/compute/trainer/worker-trainer.ts'
import { MurmurError } from '../../../../src/core/errors.ts'
import { trainedShards } from '../../../../src/core/model/shard-layout.ts'
import { systemClock } from '../../../../src/core/time/clock.ts'
import { rootMeanSquare, sumOfSquares } from '../../../../src/core/vectors/vector.ts'
import { trainerConfig } from '../../../../src/run/model/trainer-settings.ts'
import { tinySpecification } from '../../../support/swarm-in-process.ts'
import { processFolder, tinyTextFile } from '../../../support/tiny-text.ts'

const text = tinyTextFile(processFolder())
const [OWN, COPY] = ['expert-0', 'expert-1']
const { signal } = new AbortController()

type Build = (config: TrainerConfig) => Promise<Trainer>

async function open(t: ExecutionContext, { build = buildTrainer as Build, memory = Infinity, feedback = true } = {}) {
  const specification = tinySpecification(text, {
    model: { layers: 1, width: 16, heads: 2, context: 16, experts: 2, route: 'token', feedback },
    optimizer: { kind: 'muon', learningRate: 0.01 },
    schedule: { kind: 'constant' },
    shards: 1,
  })
  const trainer = await build(
    trainerConfig({ specification, partition: 0, trains: [OWN] }, { compute: { threads: 1, memory } }),
  )
  t.teardown(() => trainer.close())
  return trainer
}

const shardOf = ({ layout }: Trainer, expert: string) => layout.shards.find(({ name }) => name === expert)!
const train = (trainer: Trainer, until: number) => trainer.run(until, () => {}, signal)

async function feedbackOf(trainer: Trainer, expert: string) {
  const values = trainer.allocate(shardOf(trainer, expert).length)
  await trainer.takeFeedback(expert, values)
  return values
}

/** What an action adds to an expert. */
async function changeOf(trainer: Trainer, expert: string, action: () => Promise<unknown>): Promise<Float32Array> {
  const { offset, length } = shardOf(trainer, expert)
  const [before, after] = [trainer.allocate(length), trainer.allocate(length)]
  await trainer.snapshot(offset, before)
  await action()
  await trainer.snapshot(offset, after)
  return after.map((value, i) => value - before[i]!)
}

const pooled = (t: ExecutionContext) => async (config: TrainerConfig) => {
  const pool = await TrainerPool.open(config)
  t.teardown(() => pool.close())
  return (await pool.trainer({ partition: 0, stream: 'only', trains: [OWN], clock: systemClock })).trainer
}

const builders = { 'this thread': () => buildTrainer, 'a worker': () => workerTrainer, 'a simulation': pooled }

for (const [where, builder] of Object.entries(builders)) {
  test.serial(`the feedback of a copy lowers the loss at a peer that trains the expert, in ${where}`, async t => {
    const trainer = await open(t, { build: builder(t) })
    await train(trainer, 40)
    const feedback = await feedbackOf(trainer, COPY)
    t.is(sumOfSquares(await feedbackOf(trainer, COPY)), 0, 'it is given once')
    await trainer.train(trainedShards(trainer.layout, [COPY]))
    const { loss } = await trainer.evaluate()
    await trainer.applyFeedback(COPY, feedback, 5)
    t.true((await trainer.evaluate()).loss < loss)
  })
}

test.serial('a sender can neither make the step longer, nor put it into one direction', async t => {
  const trainer = await open(t)
  await train(trainer, 10)
  const honest = await feedbackOf(trainer, COPY)
  const sizeOf = async (value: (i: number) => number, expert = OWN) => {
    const values = trainer.allocate(honest.length)
    values.set(honest.map((_, i) => value(i)))
    return rootMeanSquare(await changeOf(trainer, expert, () => trainer.applyFeedback(expert, values, 10)))
  }
  const usual = await sizeOf(i => honest[i]!)
  t.true(usual > 0.01 && usual < 0.03, `${usual}: ten steps of Muon are 0.02`)
  t.true(Math.abs((await sizeOf(i => 3e38 * Math.sign(honest[i]!))) / usual - 1) < 0.02)
  t.true((await sizeOf(() => 1)) < usual / 2)
  t.true((await sizeOf(() => 0)) > 0, 'weights decay')
  t.is(await sizeOf(i => honest[i]!, COPY), 0, 'a copy stays as it is')
})

test.serial('an expert that a peer trained in between has no feedback from before', async t => {
  const trainer = await open(t)
  await train(trainer, 5)
  for (const expert of [COPY, OWN]) await trainer.train(trainedShards(trainer.layout, [expert]))
  t.is(sumOfSquares(await feedbackOf(trainer, COPY)), 0)
})

test.serial('own steps of an expert are half as long while feedback moves it too', async t => {
  const trainer = await open(t)
  const step = async (until: number) => {
    await train(trainer, until - 1)
    return rootMeanSquare(await changeOf(trainer, OWN, () => train(trainer, until)))
  }
  const before = await step(20)
  await trainer.applyFeedback(OWN, await feedbackOf(trainer, COPY), 0)
  const lengths = [await step(21), await step(60), await step(80)]
  t.deepEqual(
    lengths.map(length => Math.round((2 * length) / before) / 2),
    [0.5, 0.5, 1],
  )
})

test.serial('the feedback of a peer that protects its data has noise', async t => {
  // With room for one token, the gradient of a matrix has rank 1; noise has full rank, and so has more left after orthogonalising.
  const sizeWith = async (privacy?: { epsilon: number }) => {
    const build = (config: TrainerConfig) => {
      const model = { ...config.model, capacity: 0.1 }
      return buildTrainer({ ...config, model, batch: 1, own: { ...config.own, privacy } })
    }
    const trainer = await open(t, { build })
    await train(trainer, 1)
    return rootMeanSquare(await feedbackOf(trainer, COPY))
  }
  t.true((await sizeWith()) < 0.1)
  t.true((await sizeWith({ epsilon: 8 })) > 0.15)
})

test.serial('the sums of gradients count against `--memory`', async t => {
  const needed = async (feedback: boolean) =>
    (await t.throwsAsync(open(t, { feedback, memory: 1 }), { instanceOf: MurmurError })).details.needed as number
  t.is((await needed(true)) - (await needed(false)), 4 * 2 * shardOf(await open(t), OWN).length)
})
