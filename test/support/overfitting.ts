import { random } from '../../src/core/math/random.ts'
import { fileWith } from './data-files.ts'

/** Random letters. A model learns their frequencies at once, and after that can only memorize. */
function letters(seed: string, length: number): string {
  const stream = random(seed)
  return Array.from({ length }, () => 'abcdefgh'[Math.floor(4 + 1.2 * stream.normal())] ?? ' ').join('')
}

/** The settings of a tiny run that overfits within its length. */
export const overfitting = (partitions = 1) => ({
  model: { kind: 'gpt', layers: 1, width: 32, heads: 2, context: 16 },
  data: {
    kind: 'text',
    paths: [fileWith('train.txt', letters('train', 160 + 80 * partitions))],
    validation: 0.5,
    partitions,
  },
  batch: 8,
  steps: 120,
  sites: {},
  optimizer: { kind: 'muon', learningRate: 0.02 },
  schedule: { kind: 'constant', warmup: 5 },
  evaluation: { every: 10, batches: 4 },
})
