import test from 'ava'
import { imageData } from '../../../../../src/compute/data/images/image-data.ts'
import type { OpenDataInit } from '../../../../../src/compute/data/open-data.ts'
import { dataInit } from '../../../../support/data-files.ts'
import { idxFiles } from '../../../../support/small-experiments.ts'

const paths = idxFiles(30, 'train')
const open = (init: Partial<OpenDataInit> = {}) =>
  imageData({ images: 'unused' })({ ...dataInit('unused'), paths, ...init })

test('IDX files take a validation set, and then nothing else is held out', async t => {
  const data = await open({ validationPaths: idxFiles(7, 'held') })
  t.like(data.describe(), { trainExamples: 30, validationExamples: 7 })
  t.deepEqual([...data.heldOut!.batch([0, 1, 2, 3, 4, 5, 6]).targets!], [0, 1, 2, 0, 1, 2, 0])
})

test('no image is both trained on and scored', async t => {
  const firstFive = idxFiles(5, 'train')
  const data = await open({ validationPaths: firstFive })
  t.is(data.examples!.count, 25)
  t.deepEqual(data.warnings, ['Skipped 5 images that the validation data has too'])
  t.is((await data.openTestSet!(idxFiles(34, 'train'))).count, 4)
  await t.throwsAsync(data.openTestSet!(paths), { code: 'DATA_INVALID', message: /in the training data too/ })
})

test('a validation set that does not fit is refused with its cause', async t => {
  const refused = (validationPaths: string[], message: RegExp) => t.throwsAsync(open({ validationPaths }), { message })
  await refused(idxFiles(4, 'held', { side: 4 }), /4 by 4 pixels.*3 by 3/)
  await refused(idxFiles(9, 'held', { classes: 5 }), /label 4.*end at 2/)
  await refused(paths.slice(0, 1), /two IDX files after --validation/)
  await refused(paths, /every image of the training data/)
})

test('another partition of opened data is the one that its own peer opens', async t => {
  const first = await open({ partition: { index: 0, count: 3 } })
  const own = await open({ partition: { index: 2, count: 3 } })
  const shared = first.partition!(2)
  t.deepEqual(shared.describe(), own.describe())
  t.deepEqual(shared.train.next(), own.train.next())
  t.is(shared.validation, first.validation)
})
