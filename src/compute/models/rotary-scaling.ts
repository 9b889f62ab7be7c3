import * as z from 'zod'
import { count, keyDocumentation } from '../../core/settings/setting.ts'

const positive = () => z.number().gt(0).max(1e6)
const number = (description: string) => positive().register(keyDocumentation, { description })
const numbers = (description: string) =>
  z.array(positive()).min(1).max(2048).register(keyDocumentation, { description })

const factor = number('How many times longer the stretched wavelengths become.')
const originalContext = count(2 ** 24).register(keyDocumentation, {
  description: 'The context that the model had before it was extended.',
  unit: 'tokens',
})

export const rotaryScalingSetting = z.discriminatedUnion('type', [
  z.strictObject({
    type: z.literal('linear').register(keyDocumentation, { description: 'Stretches all wavelengths.' }),
    factor,
  }),
  z.strictObject({
    type: z
      .literal('llama3')
      .register(keyDocumentation, { description: 'Stretches the long wavelengths, as in Llama 3.1.' }),
    factor,
    originalContext,
    low: number('Waves with fewer turns in the original context are stretched fully.'),
    high: number('Waves with more turns are not stretched.'),
  }),
  z.strictObject({
    type: z
      .literal('yarn')
      .register(keyDocumentation, { description: 'Stretches the long wavelengths and sharpens attention.' }),
    factor,
    originalContext,
  }),
  z.strictObject({
    type: z
      .literal('longrope')
      .register(keyDocumentation, { description: 'Stretches each wavelength by a factor of its own.' }),
    originalContext,
    short: numbers('One factor for each pair of units.'),
    long: numbers('The factors beyond the original context. Only exports use them.'),
    amplitude: number('Multiplies the rotated units of queries and keys.'),
  }),
])

export type RotaryScaling = z.output<typeof rotaryScalingSetting>

/** Turns in the original context between which YaRN blends (Peng et al. 2023, arXiv:2309.00071). */
export const YARN_TURNS = { fast: 32, slow: 1 } as const

/** By how much each pair's wavelength is stretched. */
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

/** Of the cosines and sines. */
export function amplitudeOf(scaling: RotaryScaling | undefined): number {
  if (scaling?.type === 'yarn') return 1 + 0.1 * Math.log(Math.max(1, scaling.factor))
  return scaling?.type === 'longrope' ? scaling.amplitude : 1
}
