import { MurmurError } from '../../core/errors.ts'
import { withSetting } from '../../core/settings/merge.ts'
import type { Problem } from '../../core/settings/problems.ts'
import { type Override, rankOf } from '../../run/specification/overrides.ts'
import { YamlSource } from '../../run/specification/yaml-source.ts'
import { type Changes, MAXIMUM_BYTES, settingsSchema } from './experiment-schema.ts'

/** What `--set` changes: settings beside the run, such as `peers` or `links.latency`, and those of the run. */
export interface CellOverrides {
  beside: readonly (Override & { changes: Changes })[]
  run: readonly Override[]
}

const isBesideRun = ({ key }: Override): boolean =>
  Object.keys(settingsSchema.shape).some(name => name !== 'run' && name === key.split('.')[0])

/** @throws MurmurError `SPECIFICATION_INVALID` for a value that is not YAML */
export function divideOverrides(overrides: readonly Override[]): CellOverrides {
  return {
    // Another `kind` replaces its mapping, so it goes before that mapping's other keys.
    beside: overrides
      .filter(isBesideRun)
      .toSorted((a, b) => rankOf(a.key) - rankOf(b.key))
      .map(override => ({ ...override, changes: withSetting({}, override.key, parsedValue(override)) })),
    run: overrides
      .filter(override => !isBesideRun(override))
      .map(override => ({ ...override, key: override.key.replace(/^run\./, '') })),
  }
}

function parsedValue({ value, from }: Override): unknown {
  return value.trim() === 'null' ? null : new YamlSource(value, from, MAXIMUM_BYTES).value()
}

/** Returns the error of an override beside the run that causes one of these problems, if any does. */
export function besideRunError(
  problems: readonly Problem[],
  { beside }: CellOverrides,
  arm: string,
): MurmurError | undefined {
  for (const { path, message, value, expected } of problems) {
    const cause = beside.findLast(({ key }) => key.split('.')[0] === path[0])
    if (!cause) continue
    const details = { option: cause.from, key: path.join('.'), value, expected }
    return new MurmurError({
      code: 'SPECIFICATION_INVALID',
      message: `${cause.from} for arm ${arm}: ${message}`,
      details,
    })
  }
  return undefined
}
