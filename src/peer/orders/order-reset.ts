import { expertsOf } from '../../compute/models/registry.ts'
import { MurmurError } from '../../core/errors.ts'
import { expertName, splitShardNames } from '../../core/model/shard-layout.ts'
import { resetOf, resetsIn } from '../../network/access/revocations.ts'
import { readRevocations } from '../../run/access/run-key.ts'
import { readRunSpecification, runPaths } from '../../run/checkpoint/run-directory.ts'
import { divisionOf } from '../../run/specification/division.ts'
import { ownRun } from '../rounds/invite.ts'
import { orderRevocation, type Told } from './give-order.ts'

/**
 * Lets the next host of a stage, slice or expert begin anew, if it finds neither another host nor a recent copy.
 * @throws MurmurError `USAGE` without the run's key, or for a part that the model lacks
 */
export async function orderReset(directory: string, part: string, signal: AbortSignal): Promise<Told> {
  const paths = runPaths(directory)
  const { run } = await ownRun(paths)
  const specification = await readRunSpecification(paths)
  const division = specification && divisionOf(specification)
  const experts = (specification && expertsOf(specification.model)) ?? 0
  const names = division ? splitShardNames(division) : Array.from({ length: experts }, (_, index) => expertName(index))
  if (!names.includes(part)) {
    const message =
      names.length > 0
        ? `Expected one of ${names.join(', ')}, got ${JSON.stringify(part.slice(0, 64))}`
        : 'Every peer of this run holds the whole model, so there is no shard to reset'
    throw new MurmurError({ code: 'USAGE', message })
  }
  const entry = async (): Promise<string> => resetOf(run, part, 1 + resetsIn(await readRevocations(paths), run, part))
  return await orderRevocation(directory, entry, signal)
}
