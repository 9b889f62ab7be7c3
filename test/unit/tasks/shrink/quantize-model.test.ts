import { existsSync, globSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { openPartition } from '../../../../src/compute/trainer/open-run.ts'
import { random } from '../../../../src/core/math/random.ts'
import { openForeignModel } from '../../../../src/pretrained/foreign-model.ts'
import { openCheckpoint } from '../../../../src/run/checkpoint/open-checkpoint.ts'
import { dataConfig } from '../../../../src/run/opening/settle-run.ts'
import { openAwareTraining } from '../../../../src/tasks/shrink/aware-training.ts'
import { quantizeModel } from '../../../../src/tasks/shrink/quantize-model.ts'
import { fileWith, folderWith } from '../../../support/data-files.ts'
import { murmurInProcess } from '../../../support/murmur-in-process.ts'
import { waitLonger } from '../../../support/patient-clock.ts'
import { tinyModelFolder } from '../../../support/tiny-model-folder.ts'
import { tinyText } from '../../../support/tiny-text.ts'
import { trainOnTemplate } from '../../../support/train-on-template.ts'

waitLonger() // for the last checkpoint
process.env.XDG_CACHE_HOME = folderWith({})
const newFile = (): string => join(folderWith({}), 'out.gguf')

test.serial('an interrupted command resumes to the same file, unless the data has changed', async t => {
  const source = await tinyModelFolder(t)
  const data = fileWith('text.txt', tinyText(60_000))
  const resumed: number[] = []
  const attempt = async (path: string, stopAt?: number): Promise<Buffer> => {
    const stop = new AbortController()
    const onProgress = (task: string): void => {
      if (task.includes(`step ${stopAt} `)) stop.abort(new Error('enough'))
    }
    const init = {
      path,
      steps: 20,
      data: [data],
      threads: 1,
      onProgress,
      onResume: (step: number) => resumed.push(step),
    }
    await quantizeModel((await openForeignModel(source))!, { ...init, weights: 'int4' }, stop.signal)
    return readFileSync(path)
  }
  const path = newFile()
  await t.throwsAsync(attempt(path, 5), { message: 'enough' })
  t.false(existsSync(path))
  writeFileSync(data, tinyText(50_000))
  await t.throwsAsync(attempt(path, 5), { message: 'enough' })
  t.is(resumed.length, 0)
  t.true((await attempt(path)).equals(await attempt(newFile())))
  t.is(resumed.length, 1)
})

test.serial('a pretrained model is measured on text outside its training windows', async t => {
  const model = (await openForeignModel(await tinyModelFolder(t)))!
  const stream = random('no repeats')
  const data = [fileWith('text.txt', Array.from({ length: 4000 }, () => stream.integer(1e6)).join(' '))]
  const folder = folderWith({})
  const aware = await openAwareTraining(
    model,
    folder,
    { weights: 'int4', steps: 1, data },
    new AbortController().signal,
  )
  await aware.train({ threads: 1, onProgress: () => {} })
  const { specification } = await openCheckpoint(globSync(join(folder, 'attempts/*'))[0]!, () => {})
  const { train, examples } = await openPartition(await dataConfig(specification, { data }), 0)
  t.teardown(() => train.close())
  const trained = examples!.batch([...Array(examples!.count).keys()]).inputs!.join()
  t.is(aware.validation.length, 16)
  t.false(aware.validation.some(({ tokens }) => trained.includes(tokens.slice(0, 20).join())))
})

test.serial("of a run's examples, only the answers are measured", async t => {
  const { run, folder } = await trainOnTemplate('{% for each in messages %}{{ each.content }}\n{% endfor %}', {})
  const measured = async (...args: string[]) =>
    JSON.parse((await murmurInProcess(...args, '--threads', '1', '--json').ended).stdout.trim().split('\n').at(-1)!)
  const { loss } = await measured('quantize', run, '-o', join(folder, 'out.gguf'))
  const { validationLoss } = await measured('evaluate', run)
  t.true(Math.abs(loss.before - validationLoss) < 1e-3, `${loss.before} for ${validationLoss}`)
  const sizes = ['--remove', '0.5', '--steps', '0', '--weights', 'float32']
  const [whole] = (await measured('shrink', run, '-o', join(folder, 'family'), ...sizes)).variants
  t.true(Math.abs(whole.loss - validationLoss) < 1e-3, `${whole.loss} for ${validationLoss}`)
})
