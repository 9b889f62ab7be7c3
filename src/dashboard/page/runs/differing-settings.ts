import { flatSettings } from '../flat-settings.ts'

/** A setting and its value in each run; undefined where the run's specification does not have it. */
export type DifferingSetting = readonly [path: string, values: readonly (string | undefined)[]]

/** These settings only identify a run, as the columns of a comparison do already, so they are not compared. */
const OWN = ['name', 'parent']

/**
 * The settings in which runs differ, and no others. A key that only one kind of model or algorithm has is shown with it.
 * @param specifications null for a run without one: it does not count
 */
export function differingSettings(
  specifications: readonly (Readonly<Record<string, unknown>> | null)[],
): DifferingSetting[] {
  const known = specifications.map(specification => specification && new Map(flatSettings(specification)))
  const paths = new Set(known.flatMap(settings => (settings ? [...settings.keys()] : [])))
  return [...paths].flatMap((path): DifferingSetting[] => {
    const values = known.map(settings => settings?.get(path))
    const different = new Set(values.filter((_, i) => known[i] !== null)).size > 1
    return different && !OWN.includes(path) ? [[path, values]] : []
  })
}
