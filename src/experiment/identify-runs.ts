import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { findDocuments } from '../compute/data/paths/find-documents.ts'
import { MurmurError } from '../core/errors.ts'
import { expandHome } from '../core/files/home-directory.ts'
import type { FetchInit } from '../pretrained/model-progress.ts'
import { fetchOwnModels, type RunOrigin } from '../run/model-files/own-models.ts'
import { identifyFiles } from '../run/opening/identify-files.ts'
import { locateFile, locateFiles } from '../run/specification/locate-files.ts'
import { resolveDefaults } from '../run/specification/resolve-defaults.ts'
import type { RunSpecification } from '../run/specification/schema.ts'
import { withoutChoices } from '../run/specification/unset-keys.ts'
import { usesDrawnDigits } from './simulation/drawn-digits.ts'
import type { Experiment, Treatment } from './specification/experiment.ts'

export interface IdentifyInit extends FetchInit {
  /** Hears where a file with a relative path was found. */
  onNote?: ((text: string) => void) | undefined
}

/**
 * The experiment with the hashes of the files that its runs name, so that a cell is computed again when one of them changes.
 * @throws MurmurError see `identifyFiles`
 */
export async function identifyRuns(experiment: Experiment, origin: RunOrigin, init: IdentifyInit): Promise<Experiment> {
  const said = new Set<string>()
  const once =
    (say: IdentifyInit['onNote']) =>
    (text: string): void => {
      if (!said.has(text)) say?.(text)
      said.add(text)
    }
  const report = { line: once(init.onNote), warn: once(init.onWarning) }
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
      const fetched = await fetchOwnModels(locateFiles(settings.run, origin, report), {}, init)
      const run = await identifyFiles(fetched, '.', init.signal)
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
