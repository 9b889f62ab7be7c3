// Does the built-in trainer learn what only one site knows? Three sites share most classes, and a fourth alone holds the others.
// Prints each arm's scores on held-out examples of the fourth site's classes.
//   node experiments/training/odd-site.ts digits <folder with MNIST's t10k files> <output folder> [pooled|pairwise|fragments|sparse|secure ...]
//   node experiments/training/odd-site.ts lora <folder with Banking77's train.csv and test.csv> <output folder> [the same arms]
// `digits` trains an MLP, and the fourth site has 8 and 9. `lora` fine-tunes DistilGPT2 with all defaults, and it has three of nine intents.
// Banking77 was collected and labelled by PolyAI (Casanueva et al. 2020, arXiv:2003.04807).
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { PNG } from 'pngjs'
import { murmur, trainTogether } from '../fine-tuning/local-sites.ts'
import { writeOddIntents } from './odd-intents.ts'

interface Case {
  run: string[]
  /** A site's batch. Pooled training takes those of all sites. */
  batch: number
  /** The paths of each site's data, of all of it together, and of the fourth site's test data. */
  sites: string[]
  pooled: string
  test: string
}

const [kind, source, out, ...arms] = process.argv.slice(2)
if ((kind !== 'digits' && kind !== 'lora') || !source || !out)
  throw new Error('Expected `digits` or `lora`, the folder of the data, and an output folder')

function digits(source: string, out: string): Case {
  const [SIDE, EXAMPLES, TRAINING] = [28, 1500, 8000]
  const read = (name: string): Buffer => gunzipSync(readFileSync(join(source, `mnist-t10k-${name}-ubyte.gz`)))
  const [images, labels] = [read('images-idx3'), read('labels-idx1')]
  /** Writes these rows as images, in a folder for each digit. */
  const written = (name: string, rows: readonly number[]): string => {
    for (const row of rows) {
      const [folder, image] = [resolve(out, name, `${labels[8 + row]}`), new PNG({ width: SIDE, height: SIDE })]
      image.data = images.subarray(16 + row * SIDE ** 2).subarray(0, SIDE ** 2)
      mkdirSync(folder, { recursive: true })
      writeFileSync(
        join(folder, `${row}.png`),
        PNG.sync.write(image, { colorType: 0, inputColorType: 0, inputHasAlpha: false }),
      )
    }
    return resolve(out, name)
  }
  const { odd = [], usual = [] } = Object.groupBy(labels.subarray(8).keys(), row =>
    labels[8 + row]! >= 8 ? 'odd' : 'usual',
  )
  const owned = [...[0, 1, 2].map(site => usual.slice(site * EXAMPLES)), odd].map(rows => rows.slice(0, EXAMPLES))
  const settings = [
    'data.kind=images',
    `data.classes=${JSON.stringify([...'0123456789'])}`,
    'model.kind=mlp',
    'model.hidden=[48]',
    'optimizer.kind=adamw',
    'optimizer.learningRate=0.001',
    'steps=120',
    'batch=32',
  ]
  return {
    run: settings.flatMap(setting => ['--set', setting]),
    batch: 32,
    sites: owned.map((rows, site) => written(`site-${site}`, rows)),
    pooled: written('all', owned.flat()),
    test: written(
      'test',
      odd.filter(row => row >= TRAINING),
    ),
  }
}

function lora(source: string, out: string): Case {
  return { run: ['--base', 'distilbert/distilgpt2'], batch: 4, ...writeOddIntents(source, out) }
}

mkdirSync(out, { recursive: true })
const { run, batch, sites, pooled, test } = { digits, lora }[kind](source, out)

for (const arm of arms.length > 0 ? arms : ['pooled', 'pairwise', 'fragments', 'sparse', 'secure']) {
  const directory = (site: number): string => resolve(out, `${arm}-${site}`)
  if (arm === 'pooled')
    await murmur(['train', ...run, '--set', `batch=${sites.length * batch}`, '--data', pooled, '-d', directory(0)])
  else
    await trainTogether(
      [...run, ...(arm === 'secure' ? ['--secure'] : ['--set', `averaging.algorithm=${arm}`])],
      sites.map((data, site) => ['--data', data, '-d', directory(site)]),
    )
  console.log(arm, JSON.stringify(await murmur(['evaluate', directory(0), '--validation', test])))
}
