import { existsSync } from 'node:fs'
import { join } from 'node:path'
import * as z from 'zod'
import { renameFile } from '../../core/files/replace-file.ts'
import { failedTo, makeDirectory, readIfPresent } from '../../core/files/storage.ts'
import { readOptional, writeStored } from '../../core/files/stored-json.ts'
import { parseStored } from '../../core/stored-formats.ts'
import { runPaths } from '../../run/checkpoint/run-directory.ts'
import { readBaseline } from '../../run/records/report-files.ts'
import { runId } from '../../run/specification/run-id.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import type { AloneSection } from '../facts/report-text.ts'
import { ARMS, type Arm, type ArmComparison, armTables, compareArms } from './arm-comparison.ts'
import type { Scores } from './comparison.ts'

const number = z.number()

const scores = z.object({
  loss: number,
  tokens: number,
  bytesPerToken: number,
  examples: number,
  each: z.array(z.object({ loss: number, isExact: z.boolean() })),
  answers: z.array(z.object({ ended: z.boolean(), chrF: number })),
  generated: number.optional(),
  metrics: z.object({ accuracy: number, exactMatch: number, chrF: number.optional(), ended: number.optional() }),
  weights: z.string(),
})

const recordSchema = z.object({
  /** The hash of the run's result. */
  model: z.string(),
  /** The adapter that the arm `alone` begins with, if not the base. */
  start: z.string().optional(),
  trained: z.array(z.enum(ARMS)),
  /** A hash of the examples and options with which `scores` were measured. */
  test: z.string().optional(),
  scores: z.partialRecord(z.enum(ARMS), scores),
  about: z
    .object({
      site: z.string(),
      skipped: number,
      notes: z.array(z.string()),
      documents: z.boolean().optional(),
      hasExpert: z.boolean().optional(),
      aloneStart: z.string().optional(),
    })
    .optional(),
})

/** How far `murmur compare` has got in a run directory: which of its models, the arms, are trained and scored. */
export type ArmRecord = z.output<typeof recordSchema>

export const armPath = (run: string, name = ''): string => join(run, 'compare', name)

const FILE = 'scores.json'

async function readRecord(run: string): Promise<ArmRecord | undefined> {
  const path = armPath(run, FILE)
  // A damaged record counts as none, so the comparison is made anew.
  return recordSchema.safeParse(parseStored('report', path, (await readIfPresent(path)) ?? '')).data
}

/** Stores the record. The schema drops the text of the generated answers. @throws MurmurError `STORAGE_FAILED` */
export async function writeArmRecord(run: string, record: ArmRecord): Promise<void> {
  const path = armPath(run, FILE)
  await makeDirectory(armPath(run)).catch(failedTo('write', path))
  await writeStored('report', path, recordSchema.parse(record))
}

/**
 * Returns the stored record for this result and start, or else begins a new one. The arms of another result are moved
 * aside, since somebody may still want that personal model.
 * @throws MurmurError `STORAGE_FAILED`
 */
export async function openArmRecord(
  run: string,
  { model, start }: Pick<ArmRecord, 'model' | 'start'>,
  onMoved: (path: string) => void,
): Promise<ArmRecord> {
  const known = await readRecord(run)
  if (known?.model === model && (start ?? known.start) === known.start) return known
  const folder = armPath(run)
  if (existsSync(folder)) {
    let suffix = 1
    while (existsSync(`${folder}-${suffix}`)) suffix++
    await renameFile(folder, `${folder}-${suffix}`).catch(failedTo('rename', folder))
    onMoved(`${folder}-${suffix}`)
  }
  const record = { model, start, trained: [], scores: {} }
  await writeArmRecord(run, record)
  return record
}

/** Returns the comparison that a record holds, or undefined until all arms are measured. */
export const comparisonIn = ({ scores, about }: ArmRecord): ArmComparison | undefined =>
  about && ARMS.every(arm => scores[arm]) ? compareArms(scores as Record<Arm, Scores>, about) : undefined

/** Returns what `murmur compare` has measured of the model with this hash, if anything. */
export async function readArms(run: string, model: string): Promise<AloneSection | undefined> {
  const record = await readRecord(run)
  const arms = record?.model === model ? comparisonIn(record) : undefined
  return arms && { ...arms, tables: armTables(arms) }
}

/**
 * Whether the comparison may go into a page that is sent on. It may not if the site withholds its metrics or uses
 * differential privacy, because the arms are trained without noise.
 */
export const mayShareArms = async (run: string, specification: RunSpecification): Promise<boolean> =>
  (await readBaseline(run, runId(specification)))?.withheld === false && !existsSync(runPaths(run).privacy)

const byArm = z.record(z.enum(ARMS), z.number())

const schema = z.object({
  /** The hash of the run's result. */
  model: z.string(),
  examples: z.int(),
  lowerIsBetter: z.boolean(),
  scores: byArm,
  /** The half-width of the 95% interval of each arm's difference from `alone`. */
  margins: byArm,
  /** The ends of those intervals, which for right and wrong answers are not symmetric. */
  intervals: z.record(z.enum(ARMS), z.tuple([z.number(), z.number()])).optional(),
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
  const { examples, lowerIsBetter, scores, margins, intervals, advice } = found
  // The arms are the models compared: `base`, `alone`, `together` and `personal`.
  const rows = ARMS.map(arm => {
    const gain = rounded(scores[arm] - scores.alone)
    const ends = intervals?.[arm].map(end => rounded(end, 2))
    const interval = ends ? `(${ends.join(' to ')})` : `± ${rounded(margins[arm], 2)}`
    const against = arm === 'alone' ? '-' : `${gain > 0 ? '+' : ''}${gain} ${interval}`
    return [arm, `${rounded(scores[arm])}`, against]
  })
  const heading = `Mean scores on ${examples} held-out examples; ${lowerIsBetter ? 'lower' : 'higher'} is better:`
  const titles = ['model', 'score', 'against alone, with 95% interval']
  return { advice, tables: [{ heading, titles, rows }], notes: [] }
}
