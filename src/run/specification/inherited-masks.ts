import { MurmurError } from '../../core/errors.ts'
import { type Override, writtenIn } from './overrides.ts'
import { runFeatures } from './run-features.ts'
import type { RunSpecification } from './schema.ts'
import { leavesAveraging } from './unset-keys.ts'

/**
 * Adds an override that carries a file's secure aggregation over, since an override of the algorithm replaces the
 * file's `averaging` section. Only an override that names `averaging.secure` turns it off.
 */
export function withMasksOfFile(file: unknown, overrides: readonly Override[]): readonly Override[] {
  const overridden = writtenIn('averaging', {}, overrides)
  if (writtenIn('averaging', file, []).secure !== true || !overridden.algorithm || 'secure' in overridden)
    return overrides
  return [...overrides, { key: 'averaging.secure', value: 'true', from: "The file's averaging.secure" }]
}

/**
 * Ensures that a directory that has trained with secure aggregation goes on with it, so that a forgotten option sends
 * nothing unmasked. A run without averaging settings inherits them as its default.
 * @throws MurmurError `RUN_MISMATCH` for other averaging settings that do not say whether they mean to drop it
 */
export function requireMasksRetained(run: RunSpecification, last: RunSpecification | undefined): void {
  if (!last || !runFeatures(last).secure || runFeatures(run).secure) return
  // Some algorithms have `secure: false` by default, so only the user's own words decline the masks.
  if (leavesAveraging(run) || run.choices?.averaging.includes('secure')) return
  const { algorithm } = last.averaging
  const message = `This directory's run uses secure aggregation, and these averaging settings do not. Add --secure to keep it. To drop it, set averaging.algorithm=${algorithm} and averaging.secure=false`
  throw new MurmurError({ code: 'RUN_MISMATCH', message })
}

/**
 * Checks that a run has secure aggregation, for a site that asks for it.
 * @throws MurmurError `RUN_MISMATCH`
 */
export function requireSecure(run: RunSpecification): void {
  if (runFeatures(run).secure) return
  const message = `This site asks for secure aggregation, but the run averages unmasked, with ${run.averaging.algorithm}. No update was sent: ask its organizer to start it with --secure or secure=True`
  throw new MurmurError({ code: 'RUN_MISMATCH', message })
}
