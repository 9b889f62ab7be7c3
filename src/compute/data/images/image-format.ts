import * as z from 'zod'
import { count, keyDocumentation, PATH_FORM } from '../../../core/settings/setting.ts'

export const DEFAULT_SIDE = 64
/**
 * The longest side that an image retains by default. Beyond it the default models have tens of millions of parameters.
 */
export const LONGEST_DEFAULT_SIDE = 128

const className = z
  .string()
  .min(1)
  .max(255)
  .regex(/^\P{Cc}*$/u)
  .register(keyDocumentation, { description: 'A class.', form: PATH_FORM })

/** How folders become tensors. It is part of the run, so a label means the same at every peer. */
export const imageFormatSettings = {
  classes: z.array(className).min(2).max(10_000).optional().register(keyDocumentation, {
    description: "Class folders in the order of their labels. Left out: the first peer's, sorted.",
  }),
  size: z
    .array(count(4096))
    .length(2)
    .optional()
    .register(keyDocumentation, {
      description: `Height and width. Left out: their own if alike and up to ${LONGEST_DEFAULT_SIDE}, else ${DEFAULT_SIDE}.`,
      unit: 'pixels',
    }),
  color: z.boolean().optional().register(keyDocumentation, {
    description: 'RGB instead of grey. Left out: whether any image in the folders has colour.',
  }),
}

export type ImageFormat = Required<z.output<z.ZodObject<typeof imageFormatSettings>>>
