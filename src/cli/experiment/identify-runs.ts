import type { Experiment, Treatment } from '../../experiment/specification/experiment.ts'
import { identifyFiles } from '../../peer/identify-files.ts'
import type { CommandContext } from '../command.ts'
import { fetchModels } from '../fetch-models.ts'

/**
 * The experiment with the hashes of the files that its runs name, so that a cell is computed again when one of them changes.
 * Relative paths are relative to the working directory.
 * @throws MurmurError see `identifyFiles`
 */
export async function identifyRuns(experiment: Experiment, context: CommandContext): Promise<Experiment> {
  const treatments: Treatment[] = []
  for (const treatment of experiment.treatments) {
    const candidates: Treatment['candidates'][number][] = []
    for (const settings of treatment.candidates) {
      const fetched = await fetchModels(context, settings.run, {})
      candidates.push({ ...settings, run: await identifyFiles(fetched, '.', context.signal) })
    }
    treatments.push({ ...treatment, candidates })
  }
  return { ...experiment, treatments }
}
