import { random } from '../../src/core/math/random.ts'

// The model of a life, made so that any copy of it shows how it was trained. Lengths are whole quantization blocks, so checkpoints have no padding.

const [COMMON, SIDE] = [256, 16]

export const MATRIX = { offset: COMMON, length: SIDE * SIDE }
export const MARKS = { offset: MATRIX.offset + MATRIX.length, length: 3072 }

/** What a step adds to its mark, and on average to an entry of the matrix. */
export const RATE = { mark: 0.002, matrix: 0.0001 }

const draws = random('target')

/** Of the common values, which give the model its size. */
export const TARGET = Array.from({ length: COMMON }, () => draws.normal())

/** The direction in which all sites' data pulls the matrix. */
export const SLOPE = Array.from({ length: MATRIX.length }, () => Math.sign(draws.normal()))

const START = [...TARGET.map(value => 0.98 * value), ...SLOPE.map(() => 0.02 * draws.normal())]

/** @param ballast further values, which only make it slow to send */
export const tensorsOf = (ballast = 0) =>
  [
    { name: 'common', shape: [COMMON] },
    { name: 'matrix', shape: [SIDE, SIDE] },
    { name: 'marks', shape: [MARKS.length] },
    ...(ballast > 0 ? [{ name: 'ballast', shape: [ballast] }] : []),
  ].map(tensor => ({ ...tensor, role: 'trained' as const }))

export function startingModel(ballast = 0): Float32Array {
  const values = new Float32Array(MARKS.offset + MARKS.length + ballast)
  values.set(START)
  return values
}

/** How far the matrix has come, in the steps of one site. */
export const gainOf = (model: Float32Array): number =>
  SLOPE.reduce((sum, slope, i) => sum + slope * (model[COMMON + i]! - START[COMMON + i]!), 0) /
  (MATRIX.length * RATE.matrix)

/** Finite, but unrelated to what it was, as after a divergence. */
export function ruin(model: Float32Array): void {
  model.set(TARGET.map(value => -value))
}

/** Near 0, and 4 for a ruined model. */
export const damageOf = (model: Float32Array): number =>
  TARGET.reduce((sum, value, i) => sum + (model[i]! - value) ** 2, 0) / COMMON

/** On validation data. @param overfitsAt the gain from which it rises again */
export function lossOf(model: Float32Array, overfitsAt = 1000): number {
  const gain = Math.max(0, gainOf(model))
  return 1 + damageOf(model) + Math.abs(gain - overfitsAt) / (gain + overfitsAt)
}
