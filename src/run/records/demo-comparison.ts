import { join } from 'node:path'
import { z } from 'zod'
import { readOptional, writeStored } from '../../core/files/stored-json.ts'

const FILE = 'demo-comparison.json'

const comparisonSchema = z.object({
  /** The hash of the swarm's model. A peer that trains on has another model, which was not compared. */
  model: z.string().nullable(),
  measure: z.enum(['validation loss', 'test accuracy']),
  swarm: z.number(),
  alone: z.number(),
})

/** The scores of the demo's swarm and of its lone peer. */
export type DemoComparison = z.output<typeof comparisonSchema>

/**
 * Stores the comparison for the demo's report.
 * @param directory a peer's run directory
 * @throws MurmurError `STORAGE_FAILED`
 */
export async function writeDemoComparison(directory: string, comparison: DemoComparison): Promise<void> {
  await writeStored('comparison', join(directory, FILE), comparison)
}

/**
 * Reads the comparison; undefined unless the directory has a readable one of this model.
 * @throws MurmurError `FORMAT_TOO_NEW`
 */
export async function readDemoComparison(directory: string, model: string | null): Promise<DemoComparison | undefined> {
  // The comparison only adds a sentence, so a file that cannot be read counts as absent.
  const data = await readOptional('comparison', join(directory, FILE), comparisonSchema)
  return data?.model === model ? data : undefined
}

export function demoComparisonText({ measure, swarm, alone }: Omit<DemoComparison, 'model'>): string {
  const format = (score: number) => (measure === 'test accuracy' ? `${Math.round(100 * score)}%` : score.toFixed(4))
  return `The swarm's model has a ${measure} of ${format(swarm)}. A peer that trained alone, for as many steps, has ${format(alone)}.`
}
