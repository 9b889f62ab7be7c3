import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { random } from '../../src/core/math/random.ts'
import { runCell } from '../../src/experiment/cells/run-cell.ts'
import { computeExperiment } from '../../src/experiment/compute-experiment.ts'
import { renderSummary } from '../../src/experiment/report/write-report.ts'
import { idx } from '../../src/experiment/simulation/drawn-digits.ts'
import { type Experiment, parseExperiment } from '../../src/experiment/specification/experiment.ts'
import { folderWith } from './data-files.ts'

export const experimentOf = (keys: object): Experiment =>
  parseExperiment(JSON.stringify({ name: 'e', question: 'Why?', seeds: 1, arms: [{ name: 'a' }], ...keys }), 'e.yaml')

/** Runs an experiment in this thread, and returns its records, its summary and a reader of its files. */
export async function runSmall(keys: object) {
  const experiment = experimentOf(keys)
  const directory = folderWith({})
  const { records } = await computeExperiment(experiment, {
    directory,
    parallel: 1,
    versions: { murmur: 'test' },
    signal: new AbortController().signal,
    onProgress() {},
    openRunner: () => ({
      run: async (settings, cell, init) => ({ outcome: await runCell(settings, cell, init), wallSeconds: 0 }),
      async close() {},
    }),
  })
  const read = (file: string): Promise<string> => readFile(join(directory, file), 'utf8')
  return { records, directory, read, summary: renderSummary({ specification: experiment, records }) }
}

/** Writes IDX files of noisy images, whose brightest pixel is their label, and returns the paths of images and labels. */
export function idxFiles(count: number, seed: string, { side = 3, classes = 3 } = {}): string[] {
  const stream = random(seed)
  const labels = Uint8Array.from({ length: count }, (_, i) => i % classes)
  const pixels = Uint8Array.from({ length: count * side * side }, () => stream.integer(200))
  for (const [i, label] of labels.entries()) pixels[i * side * side + label] = 255
  const folder = folderWith({ images: idx([count, side, side], pixels), labels: idx([count], labels) })
  return [join(folder, 'images'), join(folder, 'labels')]
}
