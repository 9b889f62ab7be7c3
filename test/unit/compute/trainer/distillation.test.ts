import test from 'ava'
import type { FrozenModel } from '../../../../src/compute/models/frozen-model.ts'
import { buildTrainer } from '../../../../src/compute/trainer/build-trainer.ts'
import type { Trainer } from '../../../../src/compute/trainer/trainer.ts'
import type { TrainerConfig } from '../../../../src/compute/trainer/trainer-config.ts'
import { workerTrainer } from '../../../../src/compute/trainer/worker-trainer.ts'
import { processFolder, tinyTextFile } from '../../../support/tiny-text.ts'
import { tinyTrainerConfig } from '../../../support/tiny-trainer.ts'

const text = tinyTextFile(processFolder())
const settings = { kind: 'gpt', layers: 1, width: 48, heads: 4, context: 16 } as const

/** Trains on one of `partitions` parts of the text, and measures the loss on text that nobody trains on. */
async function trained(steps: number, partitions: number, teacher?: FrozenModel): Promise<[loss: number, Trainer]> {
  const config = tinyTrainerConfig(text, { model: settings, batch: 16, steps })
  const own = { ...config.own, partition: { index: 0, count: partitions }, models: { teacher } }
  const distillation: TrainerConfig['distillation'] = teacher && { share: 1 }
  const trainer = await buildTrainer({ ...config, own, distillation })
  await trainer.run(steps, () => {}, new AbortController().signal)
  return [(await trainer.evaluate()).loss, trainer]
}

test('with a few lines of text, a model learns from a teacher what the text alone does not show', async t => {
  const [best, teacher] = await trained(250, 1)
  const parameters = teacher.allocate(teacher.layout.length)
  await teacher.snapshot(0, parameters)
  const [told, alone] = await trained(150, 200)
  const frozen = { settings, vocabulary: 256, memory: { layout: teacher.layout, parameters } }
  const [taught, student] = await trained(150, 200, frozen)
  const losses = `teacher ${best}, from the text ${told}, from the teacher ${taught}`
  t.true(taught < told - 0.15, losses)
  t.true(taught < best + 0.15, losses)
  t.deepEqual(student.layout, alone.layout)
  for (const trainer of [teacher, alone, student]) await trainer.close()
})

test('a trainer in a thread reads a teacher beyond the first 4 GiB of its memory', async t => {
  const [, teacher] = await trained(5, 1)
  const { layout } = teacher
  // Pages that nobody touches take no memory.
  const parameters = new Float32Array(new SharedArrayBuffer(2 ** 32 + 4 * layout.length), 2 ** 32)
  await teacher.snapshot(0, parameters)
  const config = tinyTrainerConfig(text, { model: settings, distillation: { share: 1 } })
  const own = { ...config.own, models: { teacher: { settings, vocabulary: 256, memory: { layout, parameters } } } }
  const students = [await buildTrainer({ ...config, own }), await workerTrainer({ ...config, own })]
  const losses: number[] = []
  for (const student of students) await student.run(1, ({ loss }) => losses.push(loss), new AbortController().signal)
  t.is(losses[1], losses[0])
  for (const trainer of [teacher, ...students]) await trainer.close()
})

test('a run with a teacher does not train without it', async t => {
  const config = tinyTrainerConfig(text, { distillation: { share: 1 } })
  await t.throwsAsync(buildTrainer(config), { code: 'MODEL_MISSING' })
})
