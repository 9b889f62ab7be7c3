import { usesDrawnDigits } from '../../experiment/simulation/drawn-digits.ts'
import type { Experiment, Treatment } from '../../experiment/specification/experiment.ts'
import { identifyFiles } from '../../peer/starting/setup/identify-files.ts'
import type { RunOrigin } from '../../run/model-files/own-models.ts'
import { locateFiles } from '../../run/specification/locate-files.ts'
import type { CommandContext } from '../command.ts'
import { fetchModels } from '../fetch-models.ts'

/**
 * The experiment with the hashes of the files that its runs name, so that a cell is computed again when one of them changes.
 * @throws MurmurError see `identifyFiles`
 */
export async function identifyRuns(
  experiment: Experiment,
  context: CommandContext,
  origin: RunOrigin,
): Promise<Experiment> {
  const said = new Set<string>()
  const once =
    (how: 'line' | 'warn') =>
    (text: string): void => {
      if (!said.has(text)) context.output[how](text)
      said.add(text)
    }
  const report = { line: once('line'), warn: once('warn') }
  const treatments: Treatment[] = []
  for (const treatment of experiment.treatments) {
    const candidates: Treatment['candidates'][number][] = []
    for (const settings of treatment.candidates) {
      if (usesDrawnDigits(settings.run)) {
        candidates.push(settings)
        continue
      }
      const fetched = await fetchModels(context, locateFiles(settings.run, origin, report), {})
      candidates.push({ ...settings, run: await identifyFiles(fetched, '.', context.signal) })
    }
    treatments.push({ ...treatment, candidates })
  }
  return { ...experiment, treatments }
}
