import { MurmurError } from '../../core/errors.ts'
import type { Model } from '../models/model.ts'
import { cutStages } from '../models/stages.ts'

/**
 * The names of the parts of a base that each stage of a LoRA run computes. The base's weights determine the work, and each stage has
 * at least one block, because only blocks have an adapter to train.
 * @throws MurmurError `SPECIFICATION_INVALID` if there are too few blocks
 */
export function baseStages(base: Model, count: number): string[][] {
  const names = base.parts!.map(({ name }) => name)
  const blocks = names.length - 2
  if (count > blocks) {
    const message = `Expected \`stages\` to be at most ${blocks}, the layers of the base, got ${count}`
    throw new MurmurError({ code: 'SPECIFICATION_INVALID', message, details: { stages: count, layers: blocks } })
  }
  const ends = cutStages(base, count).map(({ row }, i) => Math.max(i + 2, names.indexOf(row.at(-1)!.name) + 1))
  return ends.map((end, i) => (i === 0 ? [...names.slice(0, end), names.at(-1)!] : names.slice(ends[i - 1], end)))
}
