import test from 'ava'
import { loadTensorflow } from '../../../../src/compute/engine/eager/tensorflow.ts'
import { workerTrainer } from '../../../../src/compute/trainer/worker-trainer.ts'
import { processFolder, tinyTextFile } from '../../../support/tiny-text.ts'
import { tinyTrainerConfig } from '../../../support/tiny-trainer.ts'

test.serial("a library's trainer thread finds TensorFlow's memory growth set for the whole process", async t => {
  delete process.env.TF_FORCE_GPU_ALLOW_GROWTH
  await (await workerTrainer(tinyTrainerConfig(tinyTextFile(processFolder())))).close()
  t.is<unknown, string>(process.env.TF_FORCE_GPU_ALLOW_GROWTH, 'true')
})

test.serial('loading TensorFlow sets memory growth, unless the user has chosen', async t => {
  const seen = async () => {
    await loadTensorflow().catch(() => {}) // The package need not be installed.
    return process.env.TF_FORCE_GPU_ALLOW_GROWTH
  }
  delete process.env.TF_FORCE_GPU_ALLOW_GROWTH
  t.is(await seen(), 'true')
  process.env.TF_FORCE_GPU_ALLOW_GROWTH = 'false'
  t.is(await seen(), 'false')
})
