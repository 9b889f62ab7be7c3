/**
 * Claim: the default learning rate ends within 0.02 nats of the best one that a search finds. One peer trains with the default, and then
 * with half or twice the best rate so far, until both are worse. Prints one JSON object for each size and corpus.
 *
 *   npx node experiments/training/learning-rate.ts [--size 0.8M]... [--corpus <file or folder>]... [--set batch=32]...
 */
import { execFile } from 'node:child_process'
import { mkdtempDisposable } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs, promisify } from 'node:util'
import { shippedText } from '../../src/compute/data/paths/placeholders.ts'
import { parseSpecification } from '../../src/run/specification/parse.ts'

const MURMUR = fileURLToPath(new URL('../../bin/murmur.js', import.meta.url))

/** Larger models make fewer steps, so that a search takes minutes on one core. */
const sizes: Readonly<Record<string, readonly string[]>> = {
  '0.1M': ['model.layers=2', 'model.width=64', 'steps=500'],
  '0.8M': ['model.layers=4', 'model.width=128', 'steps=300'],
  '3M': ['model.layers=4', 'model.width=256', 'steps=150'],
  '10M': ['model.layers=6', 'model.width=384', 'steps=100'],
}

const { values: options } = parseArgs({
  options: {
    size: { type: 'string', multiple: true, default: Object.keys(sizes) },
    corpus: { type: 'string', multiple: true, default: [shippedText] },
    set: { type: 'string', multiple: true, default: [] },
  },
})

async function finalLoss(settings: readonly string[]): Promise<number> {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'learning-rate-'))
  const args = ['train', '--threads', '1', '--json', '--quiet', '--directory', join(directory.path, 'run')]
  const { stdout } = await promisify(execFile)(process.execPath, [
    MURMUR,
    ...args,
    ...settings.flatMap(text => ['--set', text]),
  ])
  const summary = JSON.parse(stdout.trim().split('\n').at(-1)!) as { validationLoss: { end: number } }
  return summary.validationLoss.end
}

async function search(settings: readonly string[]) {
  const overrides = settings
    .map(text => text.split('='))
    .map(([key = '', value = '']) => ({ key, value, from: '--set' }))
  const rate = parseSpecification('', { overrides }).optimizer.learningRate
  const losses = new Map([[1, await finalLoss(settings)]])
  let best = 1
  for (const change of [0.5, 2]) {
    for (let factor = best * change; !losses.has(factor); factor = best * change) {
      losses.set(factor, await finalLoss([...settings, `optimizer.learningRate=${factor * rate}`]))
      if (losses.get(factor)! < losses.get(best)!) best = factor
    }
  }
  return { rate, lossByFactor: Object.fromEntries(losses), excess: losses.get(1)! - losses.get(best)! }
}

for (const size of options.size) {
  const model = sizes[size]
  if (!model) throw new Error(`Expected --size to be one of ${Object.keys(sizes).join(', ')}, got ${size}`)
  for (const corpus of options.corpus) {
    const data = [`data.paths=${JSON.stringify([corpus])}`, 'data.partitions=1']
    const found = await search([
      ...model,
      ...data,
      'evaluation.every=1000000000',
      'evaluation.batches=24',
      ...options.set,
    ])
    console.log(JSON.stringify({ size, corpus, ...found }))
  }
}
