import { merged } from '../../core/settings/merge.ts'
import { checkSpecification } from '../../run/specification/check.ts'
import { DEFAULTS } from '../../run/specification/default-table.ts'
import { resolveDefaults } from '../../run/specification/resolve-defaults.ts'
import { settingAt, unsetEntries } from '../../run/specification/unset-keys.ts'
import { coveringPartitions } from '../cells/site-data.ts'

/**
 * Checks and completes the `run` of a cell. Unless it says otherwise, the peers cover the data once. The run retains
 * its `choices`, since some defaults depend on its data.
 * @param peers undefined where the experiment divides no data
 */
export function checkRun(stated: unknown, peers: number | undefined): ReturnType<typeof checkSpecification> {
  const checked = checkSpecification(stated)
  if ('problems' in checked) return checked
  const run = checked.specification
  const isUnset = (key: string): boolean => settingAt(stated, key) === undefined
  // Other defaults depend on the partitions, so the run is completed again.
  if (peers !== undefined && isUnset('data.partitions'))
    return checkRun(merged(stated, { data: { partitions: coveringPartitions(run, peers) } }), peers)
  const keys = DEFAULTS.map(({ key }) => key)
  const choices = { unset: unsetEntries(run, keys.filter(isUnset)), averaging: [], written: {} }
  return { specification: resolveDefaults({ ...run, choices }, { start: {} }) }
}
