// Does the built-in trainer, with its default clipping, learn what only one site knows? Three sites hold MNIST's digits 0 to 7,
// and a fourth 8 and 9. Prints the accuracy on held-out images of 8 and 9.
//   node experiments/training/odd-site.ts <folder with MNIST's t10k files> <output folder> [pooled|pairwise|sparse|secure ...]
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { PNG } from 'pngjs'
import { murmur, trainTogether } from '../fine-tuning/local-sites.ts'

const [SIDE, EXAMPLES, TRAINING, BATCH] = [28, 1500, 8000, 32]
const SETTINGS = [
  'data.kind=images',
  `data.classes=${JSON.stringify([...'0123456789'])}`,
  'model.kind=mlp',
  'model.hidden=[48]',
  'optimizer.kind=adamw',
  'optimizer.learningRate=0.001',
  'steps=120',
]

const [source, out, ...arms] = process.argv.slice(2)
if (!source || !out) throw new Error('Expected the folder of MNIST and an output folder')
const read = (name: string): Buffer => gunzipSync(readFileSync(join(source, `mnist-t10k-${name}-ubyte.gz`)))
const [images, labels] = [read('images-idx3'), read('labels-idx1')]

/** Writes these rows as images, in a folder for each digit. @returns the flag that names them */
function written(name: string, rows: readonly number[], flag = '--data'): string[] {
  for (const row of rows) {
    const [folder, image] = [resolve(out!, name, `${labels[8 + row]}`), new PNG({ width: SIDE, height: SIDE })]
    image.data = images.subarray(16 + row * SIDE ** 2).subarray(0, SIDE ** 2)
    mkdirSync(folder, { recursive: true })
    writeFileSync(
      join(folder, `${row}.png`),
      PNG.sync.write(image, { colorType: 0, inputColorType: 0, inputHasAlpha: false }),
    )
  }
  return [flag, resolve(out!, name)]
}

const { odd = [], usual = [] } = Object.groupBy(labels.subarray(8).keys(), row =>
  labels[8 + row]! >= 8 ? 'odd' : 'usual',
)
const owned = [...[0, 1, 2].map(site => usual.slice(site * EXAMPLES)), odd].map(rows => rows.slice(0, EXAMPLES))
const test = written(
  'test',
  odd.filter(row => row >= TRAINING),
  '--validation',
)
const run = SETTINGS.flatMap(setting => ['--set', setting])

for (const arm of arms.length > 0 ? arms : ['pooled', 'pairwise', 'sparse', 'secure']) {
  const directory = (site: number): string => resolve(out, `${arm}-${site}`)
  if (arm === 'pooled')
    await murmur(['train', ...run, '--set', `batch=${4 * BATCH}`, ...written('all', owned.flat()), '-d', directory(0)])
  else
    await trainTogether(
      [
        ...run,
        '--set',
        `batch=${BATCH}`,
        ...(arm === 'secure' ? ['--secure'] : ['--set', `averaging.algorithm=${arm}`]),
      ],
      owned.map((rows, site) => [...written(`site-${site}`, rows), '-d', directory(site)]),
    )
  console.log(arm, JSON.stringify(await murmur(['evaluate', directory(0), ...test])))
}
