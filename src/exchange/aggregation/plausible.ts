import { MurmurError } from '../../core/errors.ts'
import { allFinite, rootMeanSquare } from '../../core/vectors/vector.ts'
import { distanceBetween } from './distances.ts'

/**
 * Largest distance of a partner's parameters, in multiples of one's own size. Unrelated models of one size are 1.4
 * apart; values beyond this limit are damaged, by accident or by intent, and one exchange with them would ruin the
 * model.
 */
const MOST_RELATIVE_DISTANCE = 10

/**
 * The least size that the limit assumes. A model that begins at zero is tiny after its first step, when a faster
 * partner has made a hundred.
 */
const LEAST_SIZE = 0.01

/**
 * Refuses parameters that are too far from this peer's to be a model of the same run.
 * @param source who sent them, for the message: `peer 12D3...`
 * @param distance root mean square of the difference over the shard
 * @param size root mean square of the own parameters; 0 before training gave them any
 * @throws MurmurError `MESSAGE_INVALID`
 */
export function requirePlausible(source: string, distance: number, size: number): void {
  if (size === 0 || distance <= MOST_RELATIVE_DISTANCE * Math.max(size, LEAST_SIZE)) return
  throw new MurmurError({
    code: 'MESSAGE_INVALID',
    message: `Expected from ${source} parameters within ${MOST_RELATIVE_DISTANCE} times the size of our own, got ${(distance / size).toPrecision(3)} times`,
    details: { source, distance, size },
  })
}

/**
 * Checks the result of an averaging round, and returns its root mean square distance from this peer's own values.
 * @throws MurmurError `VALUES_INVALID`, `MESSAGE_INVALID`
 */
export function plausibleDistance(source: string, result: Float32Array, own: Float32Array): number {
  requireFinite(result)
  const distance = distanceBetween(result, own) / Math.sqrt(Math.max(1, own.length))
  requirePlausible(source, distance, rootMeanSquare(own))
  return distance
}

/** @throws MurmurError `VALUES_INVALID` */
export function requireFinite(values: Float32Array): void {
  if (allFinite(values)) return
  throw new MurmurError({ code: 'VALUES_INVALID', message: 'A round of averaging produced NaN or infinite values' })
}
