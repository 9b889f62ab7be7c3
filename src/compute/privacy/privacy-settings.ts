import * as z from 'zod'
import { type MurmurError, usage } from '../../core/errors.ts'
import { problemsIn } from '../../core/settings/problems.ts'

/**
 * The settings of differential privacy. They are a peer's own choice, not the run's, and hold whatever the other peers
 * do.
 */
export const privacySettings = z.strictObject({
  /**
   * The most that may be revealed about one example in the whole run: no outcome becomes more than e^epsilon times as
   * likely.
   */
  epsilon: z.number().gt(0).max(1000).default(8),
  /** The probability with which the bound of epsilon may fail. @default a tenth of one over the number of examples */
  delta: z.number().gt(0).lt(1).optional(),
  /** Largest norm of an example's gradient (Li et al. 2022, arXiv:2110.05679). */
  clip: z.number().gt(0).max(1e6).default(0.1),
  /** Standard deviation of the noise, in units of `clip`. @default the least for which epsilon lasts for the run */
  noise: z.number().gt(0).max(1000).optional(),
  /** The number of rounds for which the budget must last. @default 1 */
  rounds: z.int().min(1).max(10_000).optional(),
  /** 0 lets the site spend its budget although the noise will probably drown its gradients. @default it asks first */
  signal: z.literal(0).optional(),
})

export type PrivacySettings = z.output<typeof privacySettings>
export type PrivacyOptions = z.input<typeof privacySettings>

/**
 * Validates the settings, and fills in defaults.
 * @throws MurmurError `USAGE`
 */
export function checkPrivacy(options: PrivacyOptions): PrivacySettings {
  const parsed = privacySettings.safeParse(options)
  if (parsed.success) return parsed.data
  const { message } = problemsIn(privacySettings, options, parsed.error)[0]!
  throw usage(`--privacy: ${message}`)
}

/** Returns the error for data, models and runs that the settings cannot protect. */
export function unsuited(expected: string): MurmurError {
  return usage(`--privacy: expected ${expected}`)
}
