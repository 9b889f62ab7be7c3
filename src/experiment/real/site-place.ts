import * as z from 'zod'

export const placeSchema = z.object({
  name: z.string(),
  directory: z.string(),
  listen: z.array(z.string()),
  announce: z.array(z.string()),
  waitFor: z.int().min(1),
  /** A folder in which a file, named by the local port of each connection, says which site opened it. */
  callers: z.string(),
  /** The file of the arm's own averaging rule. */
  rule: z.string().optional(),
})

/** Where a site of an experiment runs. `murmur experiment` passes it as JSON in MURMUR_EXPERIMENT. */
export type SitePlace = z.output<typeof placeSchema>
