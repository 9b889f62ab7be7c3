// Writes four texts of equal length for domain-experts.yaml, and prints how the routers of its seeds divide each among the experts.
//   node experiments/training/domain-texts.ts <folder with tinyshakespeare.txt, banking77/train.csv and rnnlg/*-train.jsonl>
import { globSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { PREFIX, Router } from '../../src/compute/data/routing/router.ts'
import { byteTokenizer } from '../../src/compute/data/tokenizers/byte-tokenizer.ts'
import { createRouter } from '../../src/compute/trainer/open-run.ts'
import { random } from '../../src/core/math/random.ts'
import { loadExperiment } from '../../src/experiment/specification/load-experiment.ts'
import { trainerConfig } from '../../src/run/model/trainer-settings.ts'

/** Characters of each text. RNNLG, the shortest, has little more. */
const TRAIN = 280_000
const VALIDATION = 30_000
const FOLDER = 'runs/domains'

const [source] = process.argv.slice(2)
if (!source) throw new Error('Expected the data folder')
const read = (pattern: string): string =>
  globSync(pattern)
    .sort()
    .map(path => readFileSync(path, 'utf8'))
    .join('')
/** Records are sorted by class, and the validation text should have all classes. */
const shuffled = (text: string): string => random(0).shuffle(text.split(/\r?\n/)).join('\n')
const texts = {
  novel: read('texts/moby-dick/*.txt'),
  plays: read(join(source, 'tinyshakespeare.txt')),
  banking: shuffled(read(join(source, 'banking77/train.csv'))),
  descriptions: shuffled(read(join(source, 'rnnlg/*-train.jsonl'))),
}

mkdirSync(FOLDER, { recursive: true })
for (const [name, text] of Object.entries(texts)) {
  if (text.length < TRAIN + VALIDATION) throw new Error(`The ${name} have only ${text.length} characters`)
  writeFileSync(join(FOLDER, `${name}-train.txt`), text.slice(0, TRAIN))
  writeFileSync(join(FOLDER, `${name}-validation.txt`), text.slice(TRAIN, TRAIN + VALIDATION))
}

const { treatments, seeds } = await loadExperiment('experiments/training/domain-experts.yaml')
const { run } = treatments.find(({ arm }) => arm.startsWith('experts'))!.candidates[0]!
for (const seed of seeds) {
  const config = trainerConfig({ specification: { ...run, seed }, partition: 0 }, { compute: { threads: 1 } })
  const router = new Router(await createRouter(config), byteTokenizer)
  for (const [name, text] of Object.entries(texts)) {
    const bytes = Int32Array.from(Buffer.from(text.slice(0, TRAIN)))
    const percent = Array<number>(router.experts).fill(0)
    for (let at = 0; at < TRAIN; at += PREFIX) percent[router.route(bytes.subarray(at))]! += (100 * PREFIX) / TRAIN
    console.log(`seed ${seed}, ${name}: ${percent.map(share => `${Math.round(share)}%`).join(' ')}`)
  }
}
