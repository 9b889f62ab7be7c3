// Up to release 0.9.0, a directory did not record what its user had asked for. The first start after an upgrade
// records it, so what is here decides once.
import { isDeepStrictEqual } from 'node:util'
import { changesBetween } from '../../core/settings/changes.ts'
import { isMapping, keysOf } from '../../core/settings/merge.ts'
import { hasFrozenA } from '../specification/private-defaults.ts'
import type { Request } from '../specification/request.ts'
import { canonicalSpecification } from '../specification/run-id.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { settingAt, withoutChoices } from '../specification/unset-keys.ts'
import { validationSteps } from '../specification/validation-steps.ts'

const LAST_WITHOUT_REQUEST = 8

const lacksRequest = (run: RunSpecification): boolean =>
  (JSON.parse(canonicalSpecification(run)).version ?? 1) <= LAST_WITHOUT_REQUEST

/** Whether a stored run has what the user wrote for a key. */
function agrees(key: string, request: Request, given: RunSpecification, stored: RunSpecification): boolean {
  const [written, kept] = [settingAt(request, key), settingAt(stored, key)]
  // The founder's columns are not in the stored run, and these three are replaced by what they stand for.
  if (key.startsWith('data.columns') || key === 'epochs' || (key === 'model.context' && written === 0)) return true
  if (key === 'model.frozenA' && written === true) return hasFrozenA(stored.model)
  // A stored run did not tell the default steps between validations from the same number in its user's file.
  if (key === 'evaluation.every') return validationSteps(given).every === validationSteps(stored).every
  return isMapping(written) ? isMapping(kept) : isDeepStrictEqual(settingAt(given, key), kept)
}

/**
 * Returns the run that a request began before requests were recorded: one in which no key that the user wrote differs.
 * Of several, such as a run and its extension, it is the one nearest to what the request gives today.
 * @param stepsOf counts the steps that the request's `epochs` make under a run's other settings
 */
export async function unrecordedRunOf(
  request: Request,
  given: RunSpecification,
  runs: readonly RunSpecification[],
  stepsOf: (run: RunSpecification) => Promise<number | undefined>,
): Promise<RunSpecification | undefined> {
  const distance = (run: RunSpecification): number =>
    changesBetween({ ...run, parent: undefined, origin: undefined }, withoutChoices(given)).length
  const { epochs } = request
  for (const run of runs
    .filter(lacksRequest)
    .toReversed()
    .toSorted((a, b) => distance(a) - distance(b))) {
    if (!keysOf(request, { withEmpty: true }).every(key => agrees(key, request, given, run))) continue
    if (epochs === undefined) return run
    if (run.sites?.epochs === undefined ? (await stepsOf(run)) === run.steps : run.sites.epochs === epochs) return run
  }
  return undefined
}
