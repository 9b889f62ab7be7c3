import { MurmurError } from '../../core/errors.ts'
import { allFinite, rootMeanSquare } from '../../core/vector.ts'
import { distanceBetween } from './distances.ts'

/**
 * Largest distance of a partner's parameters, in multiples of one's own size. Unrelated models of one size are 1.4 apart;
 * beyond this it is no model of the run but damage, by accident or by intent, that one step could not survive.
 */
const MOST_RELATIVE_DISTANCE = 10

/** A model that begins at zero has a tiny size after its first step, when a faster partner has made a hundred. */
const LEAST_SIZE = 0.01

/**
 * @param source whose they are: `peer 12D3...`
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
 * The root mean square distance of what a round made of this peer's own values to them.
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
