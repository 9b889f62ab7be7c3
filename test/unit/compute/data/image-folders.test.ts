import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { PNG } from 'pngjs'
import { decodeImage } from '../../../../src/compute/data/images/decode-image.ts'
import { imageData } from '../../../../src/compute/data/images/image-data.ts'
import { imageHeader } from '../../../../src/compute/data/images/image-header.ts'
import { surveyImages } from '../../../../src/compute/data/images/survey-images.ts'
import type { OpenData, OpenDataInit } from '../../../../src/compute/data/open-data.ts'
import { dataInit, folderWith, inputs } from '../../../support/data-files.ts'

const fixture = (name: string): Buffer => readFileSync(join(inputs, '../images', name))

function grey(value: number, side = 2): Buffer {
  const png = new PNG({ width: side, height: side })
  png.data.fill(Uint8Array.of(value, value, value, 255))
  return PNG.sync.write(png, { colorType: 0 })
}

type Files = Parameters<typeof folderWith>[0]
const format = { classes: ['ant', 'bee', 'café'], size: [2, 2], color: false }
const survey = (files: Files) => surveyImages([folderWith(files)], '.', {})
const open = (files: Files, init?: Partial<OpenDataInit>): Promise<OpenData> =>
  imageData({ images: 'unused', ...format })(dataInit(folderWith(files), init))

/** "grey value:label" of each image. */
function contents({ examples, validation }: OpenData): { train: string[]; held: string[] } {
  const rows = ({ inputs, targets }: OpenData['validation'][number]): string[] =>
    Array.from(targets!, (label, row) => `${Math.round(255 * inputs![4 * row]!)}:${label}`)
  return {
    train: rows(examples!.batch([...Array(examples!.count).keys()])),
    held: [...new Set(validation.flatMap(rows))],
  }
}

test('pixels are those of Pillow, as they are and resized to grey', t => {
  for (const line of fixture('pillow.txt').toString().trim().split('\n')) {
    const [name = '', shape, pixels = ''] = line.split(' ')
    const ours = decodeImage(fixture(name), imageHeader(fixture(name)), JSON.parse(`[${shape}]`))
    const error = Math.max(...Array.from(Buffer.from(pixels, 'base64'), (value, i) => Math.abs(value - ours[i]!)))
    // JPEG leaves rounding and the interpolation of chroma to the decoder.
    t.true(error <= (name === 'subsampled.jpg' ? 10 : name.endsWith('.jpg') ? 3 : 1), `${name} ${shape}: ${error}`)
  }
})

test("the first peer's folders give classes, size and colour", async t => {
  t.deepEqual(
    await survey({ 'bee/1.PNG': grey(1), 'ant/deep/1.jpg': grey(2), 'cafe\u0301/1': grey(3), 'notes/a.txt': 'a' }),
    format,
  )
  const turned = fixture('orientation-6.jpg')
  t.like(await survey({ 'a/1': turned, 'b/1': turned }), { size: [18, 10], color: true })
  t.like(await survey({ 'a/1': grey(1), 'b/1': grey(1, 3) }), { size: [64, 64] })
})

test('other layouts are refused with their cause', async t => {
  await t.throwsAsync(survey({ 'train/a/1.png': grey(1), 'test/a/1.png': grey(2) }), { message: /test is a split/ })
  await t.throwsAsync(survey({ '1.png': grey(1) }), { message: /No images.*in no class folder/ })
  await t.throwsAsync(survey({ 'a/1.png': grey(1), 'b/1.gif': 'GIF89a' }), { message: /two class folders.*1\.gif/ })
  await t.throwsAsync(survey({}), { message: /No images/ })
})

test('a table in place of images is refused with what to use instead', async t => {
  const table = join(folderWith({ 'patients.csv': 'age,ill\n63,1\n' }), 'patients.csv')
  await t.throwsAsync(surveyImages([table], '.', {}), { message: /patients\.csv is a file.*own PyTorch loop/ })
  await t.throwsAsync(surveyImages([`${table}.gone`], '.', {}), { message: /^There is no folder of images/ })
})

test("a peer with some classes keeps the run's labels, and one with another class is refused", async t => {
  const data = await open({ 'bee/1.png': grey(10), 'cafe\u0301/1.png': grey(20) })
  t.deepEqual(Object.values(contents(data)).flat().sort(), ['10:1', '20:2'])
  t.deepEqual(data.warnings, ["No images here of the run's classes ant"])
  await t.throwsAsync(open({ 'Bee/1.png': grey(1) }), { code: 'DATA_INVALID', message: /no class Bee, only ant, bee/ })
  await t.throwsAsync(imageData({ images: 'a', labels: 'b' })(dataInit('images')), { message: /began on IDX files/ })
})

test('images that cannot be read count as lost, and copies and notes do not', async t => {
  const readable = { 'ant/1.png': grey(10), 'ant/2.png': grey(20), 'ant/copy.png': grey(10), 'ant/notes.txt': 'a' }
  const { omissions } = await open({ ...readable, 'ant/3.gif': 'GIF89a', 'bee/1.gif': 'GIF89a' })
  t.deepEqual(omissions, { read: 2, lost: 2, wholes: ['the class bee'] })
})

test('every file that is left out or changed is reported, and none leaks into validation', async t => {
  const huge = grey(1)
  huge.writeUInt32BE(2 ** 30, 16)
  const files = {
    'ant/1.png': grey(10),
    'ant/copy.png': grey(10),
    'ant/held.png': grey(40),
    'bee/ant.png': grey(10),
    'bee/cut.png': grey(50).subarray(0, 45),
    'bee/cut.jpg': fixture('mode-RGB.jpg').subarray(0, -30),
    'bee/huge.png': huge,
    'bee/large.png': grey(20, 5),
    'café/Thumbs.db': 'thumbnails',
    'café/trailer.png': Buffer.concat([grey(30), Buffer.from('\n')]),
  }
  const data = await open(files, { validationPaths: [folderWith({ 'ant/1.png': grey(40) })] })
  t.deepEqual(contents(data), { train: ['10:0', '20:1', '30:2'], held: ['40:0'] })
  t.deepEqual(
    data.warnings!.map(line => line.split(':')[0]),
    [
      'Skipped 1 file (duplicate)',
      'Skipped 1 file (also in the validation set)',
      'Skipped 1 file (also in another class)',
      'Skipped 2 files (damaged)',
      'Skipped 1 file (over 64 megapixels)',
      'Skipped 1 file (not PNG or JPEG)',
      'Resized 1 image to 2 by 2 pixels (data.size)',
    ],
  )
})
