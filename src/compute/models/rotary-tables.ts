import type { RotaryScaling } from './rotary-scaling.ts'

/** Rotary position embeddings (RoPE). */
export interface Rotary {
  /** The base of the wavelengths, `rope_theta` in transformers. */
  readonly base: number
  /** The number of units at the start of each head that are rotated. */
  readonly size: number
  readonly scaling?: RotaryScaling | undefined
}

/**
 * Returns the cosines and sines of the angles by which positions rotate pairs of units, both [time, pairs]. Angles are
 * rounded as in transformers, with which models are trained: far from the start of a text, exact angles differ from
 * those by more than float32's precision.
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

/**
 * The numbers of rotations within the original context between which YaRN blends (Peng et al. 2023, arXiv:2309.00071).
 */
export const YARN_TURNS = { fast: 32, slow: 1 } as const

/** Returns the factor by which each pair's wavelength is stretched. */
export function wavelengthFactors(scaling: RotaryScaling, base: number, pairs: number): number[] {
  if (scaling.type === 'longrope') return scaling.short
  return Array.from({ length: pairs }, (_, pair) => {
    const share = Math.min(1, Math.max(0, stretchedShare(scaling, base, pairs, pair)))
    return 1 / (1 - share + share / scaling.factor)
  })
}

function stretchedShare(scaling: RotaryScaling, base: number, pairs: number, pair: number): number {
  if (scaling.type === 'linear') return 1
  const mostTurns = scaling.originalContext / (2 * Math.PI)
  if (scaling.type === 'llama3')
    return (scaling.high - mostTurns / base ** (pair / pairs)) / (scaling.high - scaling.low)
  const pairWith = (turns: number): number => (pairs * Math.log(mostTurns / turns)) / Math.log(base)
  const first = Math.max(0, Math.floor(pairWith(YARN_TURNS.fast)))
  const last = Math.min(2 * pairs - 1, Math.ceil(pairWith(YARN_TURNS.slow)))
  return (pair - first) / (last - first || 1)
}

/** Returns the factor on the cosines and sines. */
function amplitudeOf(scaling: RotaryScaling | undefined): number {
  if (scaling?.type === 'yarn') return 1 + 0.1 * Math.log(Math.max(1, scaling.factor))
  return scaling?.type === 'longrope' ? scaling.amplitude : 1
}
