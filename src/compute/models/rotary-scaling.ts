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
