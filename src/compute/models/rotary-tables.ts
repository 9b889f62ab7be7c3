import { amplitudeOf, type RotaryScaling, wavelengthFactors } from './rotary-scaling.ts'

/** Rotary position embeddings (RoPE). */
export interface Rotary {
  /** Of the wavelengths. */
  readonly base: number
  /** The first units of a head, which are turned. */
  readonly size: number
  readonly scaling?: RotaryScaling | undefined
}

/**
 * Cosines and sines of the angles by which positions turn pairs of units, [time, pairs] both. Angles are rounded as in transformers, with
 * which models are trained: far from the start of a text, exact ones differ from them by more than float32's precision.
 */
export function rotaryTables(
  time: number,
  { base, size, scaling }: Rotary,
): [cosines: Float32Array, sines: Float32Array] {
  const pairs = size / 2
  const factors = scaling && wavelengthFactors(scaling, base, pairs)
  const amplitude = amplitudeOf(scaling)
  const cosines = new Float32Array(time * pairs)
  const sines = new Float32Array(time * pairs)
  for (let pair = 0; pair < pairs; pair++) {
    const frequency = Math.fround(1 / Math.fround(base ** (pair / pairs)) / (factors?.[pair] ?? 1))
    for (let position = 0; position < time; position++) {
      const angle = Math.fround(position * frequency)
      cosines[position * pairs + pair] = amplitude * Math.cos(angle)
      sines[position * pairs + pair] = amplitude * Math.sin(angle)
    }
  }
  return [cosines, sines]
}
