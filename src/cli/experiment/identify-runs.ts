import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { findDocuments } from '../../compute/data/find-documents.ts'
import { MurmurError } from '../../core/errors.ts'
import { expandHome } from '../../core/expand-home.ts'
import { usesDrawnDigits } from '../../experiment/simulation/drawn-digits.ts'
import type { Experiment, Treatment } from '../../experiment/specification/experiment.ts'
import type { RunOrigin } from '../../run/model-files/own-models.ts'
import { identifyFiles } from '../../run/opening/identify-files.ts'
import { locateFile, locateFiles } from '../../run/specification/locate-files.ts'
import { resolveDefaults } from '../../run/specification/resolve-defaults.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { withoutChoices } from '../../run/specification/unset-keys.ts'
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
      const test = settings.test?.map(path => locateFile(path, origin.path ?? '.', report))
      if (test) requireTestSet(test, settings.run)
      if (usesDrawnDigits(settings.run)) {
        candidates.push({ ...settings, test, run: withoutChoices(settings.run) })
        continue
      }
      const fetched = await fetchModels(context, locateFiles(settings.run, origin, report), {})
      const run = await identifyFiles(fetched, '.', context.signal)
      // The data may have given the run `sites`, on which further defaults depend.
      candidates.push({ ...settings, test, run: withoutChoices(resolveDefaults(run, { start: {} })) })
    }
    treatments.push({ ...treatment, candidates })
  }
  return { ...experiment, treatments }
}

/**
 * Checks that a test set is there, which the cells would find out only after all tuning.
 * @throws MurmurError `USAGE`, `CORPUS_MISSING`
 */
function requireTestSet(paths: readonly string[], run: RunSpecification): void {
  if (run.data.kind === 'text') {
    findDocuments(paths, process.cwd())
    return
  }
  if ((run.data.labels !== undefined || usesDrawnDigits(run)) && paths.length !== 2) {
    const message = `Expected two IDX files under \`test\`, the images and their labels, got ${paths.length}`
    throw new MurmurError({ code: 'USAGE', message, details: { paths } })
  }
  const path = paths.map(each => resolve(expandHome(each))).find(each => !existsSync(each))
  if (path !== undefined)
    throw new MurmurError({ code: 'CORPUS_MISSING', message: `The test set ${path} does not exist`, details: { path } })
}
