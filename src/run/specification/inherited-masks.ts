import { MurmurError } from '../../core/errors.ts'
import { isAveragingOpen } from './default-averaging.ts'
import { type Override, writtenIn } from './overrides.ts'
import { runFeatures } from './run-features.ts'
import type { RunSpecification } from './schema.ts'

/** The `averaging` sections whose user wrote `secure: false`. Some algorithms also have that value by default. */
const declined = new WeakSet<object>()

export function declineMasks(run: RunSpecification): void {
  declined.add(run.averaging)
}

/** An override of the algorithm replaces a file's `averaging` section. The file's masks stay, unless an override turns them off by name. */
export function withMasksOfFile(file: unknown, overrides: readonly Override[]): readonly Override[] {
  const overridden = writtenIn('averaging', {}, overrides)
  if (writtenIn('averaging', file, []).secure !== true || !overridden.algorithm || 'secure' in overridden)
    return overrides
  return [...overrides, { key: 'averaging.secure', value: 'true', from: "The file's averaging.secure" }]
}

/**
 * A directory that has trained with secure aggregation goes on with it, so that a forgotten option sends nothing unmasked.
 * @throws MurmurError `RUN_MISMATCH` for other averaging settings that do not say whether they mean to drop it
 */
export function withInheritedMasks(run: RunSpecification, last: RunSpecification | undefined): RunSpecification {
  if (!last || !runFeatures(last).secure || runFeatures(run).secure || declined.has(run.averaging)) return run
  if (isAveragingOpen(run)) return { ...run, averaging: last.averaging }
  const { algorithm } = last.averaging
  const message = `This directory's run uses secure aggregation, and these averaging settings do not. Add --secure to keep it. To drop it, set averaging.algorithm=${algorithm} and averaging.secure=false`
  throw new MurmurError({ code: 'RUN_MISMATCH', message })
}
