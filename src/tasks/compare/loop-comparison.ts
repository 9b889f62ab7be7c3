import * as z from 'zod'
import { readOptional } from '../../core/files/stored-json.ts'
import type { AloneSection } from '../facts/report-text.ts'
import { ARMS } from './arm-comparison.ts'

const byArm = z.record(z.enum(ARMS), z.number())

const schema = z.object({
  /** The hash of the run's result. */
  model: z.string(),
  examples: z.int(),
  lowerIsBetter: z.boolean(),
  scores: byArm,
  /** The half-width of the 95% interval of each arm's difference from `alone`. */
  margins: byArm,
  advice: z.string(),
})

const rounded = (value: number, digits = 4): number => Number(value.toPrecision(digits))

/**
 * Returns what `murmur_mesh.compare`, the comparison for a user's own training loop, has measured of the model with
 * this hash, if anything.
 * @throws MurmurError `FORMAT_TOO_NEW`
 */
export async function readLoopComparison(path: string, model: string): Promise<AloneSection | undefined> {
  // Most runs have no such file, and a report is complete without it.
  const found = await readOptional('comparison', path, schema)
  if (found?.model !== model) return undefined
  const { examples, lowerIsBetter, scores, margins, advice } = found
  // The arms are the models compared: `base`, `alone`, `together` and `personal`.
  const rows = ARMS.map(arm => {
    const gain = rounded(scores[arm] - scores.alone)
    const against = arm === 'alone' ? '-' : `${gain > 0 ? '+' : ''}${gain} ± ${rounded(margins[arm], 2)}`
    return [arm, `${rounded(scores[arm])}`, against]
  })
  const heading = `Mean scores on ${examples} held-out examples; ${lowerIsBetter ? 'lower' : 'higher'} is better:`
  const titles = ['model', 'score', 'against alone, with 95% interval']
  return { advice, tables: [{ heading, titles, rows }], notes: [] }
}
