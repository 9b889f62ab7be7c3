import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'ava'
import { buildTrainer } from '../../../../src/compute/trainer/build-trainer.ts'
import { trainerConfig } from '../../../../src/run/model/trainer-settings.ts'
import { loadSpecification } from '../../../../src/run/specification/load.ts'
import { storedYaml } from '../../../../src/run/specification/stored-yaml.ts'
import { runFolder } from '../../../support/run-folder.ts'

const MODEL = `
import * as tf from '@tensorflow/tfjs'
import { crossEntropy, normal, zeros } from 'murmuration'
export const init = ({ vocabulary }) => [
  { name: 'weight', group: 1, shape: [4, vocabulary], initialize: normal(0.1) },
  { name: 'embedding', group: 0, shape: [vocabulary, 4], initialize: normal(0.1) },
  { name: 'bias', group: 1, shape: [vocabulary], initialize: zeros },
]
export const loss = ({ embedding, weight, bias }, { inputs, targets }) =>
  crossEntropy(tf.add(tf.matMul(tf.gather(embedding, tf.reshape(inputs, [-1])), weight), bias), tf.reshape(targets, [-1]))
`

test.serial('a model file of 0.1 trains, with its tensors in the order and shards of its checkpoints', async t => {
  const { folder, yaml } = await runFolder(t, { model: { module: './model.mjs' }, shards: 3 })
  await writeFile(join(folder, 'model.mjs'), MODEL)
  const { specification, model } = await loadSpecification(yaml)
  const config = trainerConfig({ specification, partition: 0 }, { model, compute: { backend: 'cpu', threads: 1 } })
  const trainer = await buildTrainer(config)
  t.teardown(() => trainer.close())
  t.deepEqual(
    trainer.layout.tensors.map(({ name, part }) => `${name} ${part}`),
    ['embedding parameters-0', 'weight parameters-1', 'bias parameters-1'],
  )
  t.is(trainer.layout.shards.length, 2)
  await trainer.run(2, () => {}, new AbortController().signal)
  t.true((await trainer.save()).parameters.every(Number.isFinite))
})

test("the package's former name is refused for a new run, and serves the run that pins its file", async t => {
  const { folder, yaml } = await runFolder(t, { model: { module: './model.mjs' } })
  await writeFile(join(folder, 'model.mjs'), MODEL)
  const resumes = { directory: join(folder, 'stored') }
  await t.throwsAsync(loadSpecification(yaml, { resumes }), { code: 'MODEL_INVALID', message: /import 'murmur-mesh'/ })
  const { specification } = await loadSpecification(yaml)
  await mkdir(resumes.directory)
  await writeFile(join(resumes.directory, 'run.yaml'), storedYaml(specification))
  t.deepEqual((await loadSpecification(yaml, { resumes })).specification.model, specification.model)
})
