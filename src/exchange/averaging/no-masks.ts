import * as z from 'zod'
import { keyDocumentation } from '../../core/settings/setting.ts'

/** The setting `secure` of an algorithm that has no masks, but beside which a file may say so. */
export const noMasks = (): z.ZodDefault<z.ZodBoolean> =>
  z
    .boolean()
    .refine(isSecure => !isSecure, 'false with this algorithm (for masks, write `algorithm: all-reduce`)')
    .default(false)
    .register(keyDocumentation, { description: 'Must be `false`: only `all-reduce` has secure aggregation.' })
