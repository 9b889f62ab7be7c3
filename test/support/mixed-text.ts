import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createRouter } from '../../src/compute/trainer/open-run.ts'
import type { TrainerConfig } from '../../src/compute/trainer/trainer-config.ts'
import { random } from '../../src/core/math/random.ts'
import { tinyText } from './tiny-text.ts'

/** Sums such as `36+7=43;`, which no reader takes for the words of `tinyText`. */
export function sums(bytes: number): string {
  const stream = random('sums')
  let text = ''
  while (text.length < bytes) {
    const [a, b] = [stream.integer(50), stream.integer(50)]
    text += `${a}+${b}=${a + b};`
  }
  return text
}

/** Writes words and sums into one file, in alternating blocks that are much longer than a sequence. Returns its path. */
export function mixedTextFile(folder: string, bytes = 120_000): string {
  const path = join(folder, 'mixed.txt')
  const [words, numbers] = [tinyText(bytes / 2), sums(bytes / 2)]
  const block = 5000
  let text = ''
  for (let at = 0; at < words.length; at += block) text += words.slice(at, at + block) + numbers.slice(at, at + block)
  writeFileSync(path, text)
  return path
}

/** Whether a sequence of bytes is one of sums. */
export const isSum = (tokens: Int32Array): boolean => tokens.filter(token => token < 64).length > tokens.length / 2

/** The same trainer with some experts of a model that has two. */
export async function withExperts(config: TrainerConfig, hosted: readonly number[]): Promise<TrainerConfig> {
  const model = { ...config.model, experts: 2, route: 'sequence', router: '' } as TrainerConfig['model']
  const router = await createRouter({ ...config, model })
  return { ...config, model, own: { ...config.own, experts: { router, hosted } } }
}
