import * as z from 'zod'

/** The documentation of a key, in run.yaml and in docs/reference/run-specification.md. */
export interface KeyDocumentation {
  description: string
  unit?: string
  /** What a text must look like beyond its length. */
  form?: string
  /** Where the default or the method comes from. */
  source?: string
  /**
   * The condition, as in YAML, for a key that exists only beside a certain value of another. The schema must check it.
   */
  only?: string
  /** The default of an optional key, or of one with `only`, which the schema does not fill in. */
  default?: unknown
}

export const keyDocumentation = z.registry<KeyDocumentation>()

// Upper bounds are far above sensible values. They are there because a specification may come from another peer.
export const count = (most: number) => z.int().min(1).max(most)
export const seconds = () => z.number().min(0.1).max(3600)
export const PATH_FORM = 'without control characters'
/** The schema of a path. It forbids control characters, because a text from another peer may be shown on a terminal. */
export const path = () =>
  z
    .string()
    .min(1)
    .max(4096)
    .regex(/^\P{Cc}*$/u)
    .register(keyDocumentation, { description: 'A path.', form: PATH_FORM })
/** The SHA-256 of a file that a specification names; empty until the first peer of a run fills it in. */
export const fileHash = (description: string) =>
  z
    .string()
    .max(64)
    .regex(/^([0-9a-f]{64})?$/)
    .default('')
    .register(keyDocumentation, { description, form: '64 hexadecimal digits or none' })
export const share = () => z.number().min(0.001).max(0.5)

/** The settings of one thing that run.yaml chooses by name, and what is written about it there. */
export function settings<Shape extends z.ZodRawShape>(documentation: KeyDocumentation, shape: Shape) {
  return z.strictObject(shape).register(keyDocumentation, documentation)
}
