import { MurmurError } from '../../core/errors.ts'
import type { RunResult } from '../../core/events/telemetry.ts'
import { isLost, missingText } from '../../run/records/result-text.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { poolsOwnData } from '../../run/specification/sites.ts'

/**
 * Fails a finished run whose model lacks a site, so that a script does not go on to ship it. On a shared corpus, any
 * peer can stand in for another.
 * @throws MurmurError `SITE_MISSING`
 */
export function requireAllSites({ missing, remedy }: RunResult, run: RunSpecification, directory: string): void {
  const lost = missing.filter(isLost)
  if (lost.length === 0 || !poolsOwnData(run)) return
  const flag = run.model.kind === 'external' ? 'allow_missing=True' : '--allow-missing'
  const problem = `The model is saved in ${directory}, but may lack the data of ${missingText(lost)}.`
  const message = [problem, remedy, `To accept it as it is, pass ${flag}`].filter(Boolean).join(' ')
  throw new MurmurError({ code: 'SITE_MISSING', message, details: { missing: lost, directory } })
}
