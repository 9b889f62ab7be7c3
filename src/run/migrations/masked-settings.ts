import { isMapping } from '../../core/settings/merge.ts'

// Up to 0.9.0, `local-sgd` and `moshpit` could average masked parameters. Such a run goes on under masked `all-reduce`,
// with its id and text. masked-run.ts makes its directory fit for that.

/** Whether an `averaging` section asks for masked means of the parameters. */
export const isMaskedMean = (averaging: unknown): averaging is Record<string, unknown> =>
  isMapping(averaging) && averaging.secure === true && ['local-sgd', 'moshpit'].includes(String(averaging.algorithm))

/** Returns the section of masked `all-reduce` with those keys of a masked mean's section that it has too. */
export function asMaskedAllReduce(averaging: Record<string, unknown>): Record<string, unknown> {
  const { groupSize: _, grid: __, ...shared } = averaging
  return { ...shared, algorithm: 'all-reduce', compressor: 'powersgd' }
}

/** Migrates the settings of a stored run. */
export function withMaskedAllReduce(settings: Readonly<Record<string, unknown>>): Readonly<Record<string, unknown>> {
  if (!isMaskedMean(settings.averaging)) return settings
  // Stored settings state every key, and `moshpit` has no `fraction`.
  return { ...settings, averaging: { fraction: 0.01, ...asMaskedAllReduce(settings.averaging) } }
}
