import type { Tally } from '../api/page-protocol.ts'

/** The milliseconds of training from which its traffic gives a rate. */
const LEAST_MS = 10_000

/**
 * Returns the bytes an hour that this device's training has taken, once that is known. No forecast would be right:
 * a peer exchanges as often as its processor and its link allow, so two devices differ tenfold.
 */
export function hourlyBytes(tally: Tally | undefined): number | undefined {
  return tally && tally.trainingMs >= LEAST_MS ? (3_600_000 * tally.trainingBytes) / tally.trainingMs : undefined
}
