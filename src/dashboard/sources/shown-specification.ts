import { dirname } from 'node:path'
import { parse } from 'yaml'
import * as z from 'zod'
import { runPaths } from '../../run/checkpoint/run-directory.ts'
import { readBytes } from './event-file.ts'

/** The largest run.yaml that is read, in bytes. */
const MAX_BYTES = 256 << 10

const text = z.string().optional().catch(undefined)
const amount = z.number().positive().optional().catch(undefined)
const kinded = z.looseObject({ kind: text }).optional().catch(undefined)

/** The keys that mean something to the dashboard. It shows the others as they are. */
const schema = z.looseObject({
  name: text,
  parent: text,
  steps: amount,
  tokens: amount,
  model: kinded,
  data: kinded,
  heartbeat: z.looseObject({ timeout: amount }).optional().catch(undefined),
  averaging: z
    .looseObject({
      algorithm: text,
      secure: z.boolean().optional().catch(undefined),
      every: z
        .union([z.number().positive(), z.literal('auto')])
        .optional()
        .catch(undefined),
      timeout: amount,
      staleness: z.looseObject({ policy: text, bound: amount }).optional().catch(undefined),
    })
    .optional()
    .catch(undefined),
})

/**
 * A run's specification as far as it is known: another version of murmur may have written it. The schema of run.yaml would refuse
 * that, and would load every algorithm and model.
 */
export type ShownSpecification = z.output<typeof schema>

/** The specification beside a file of events; undefined if there is none that can be read. */
export async function readShownSpecification(events: string): Promise<ShownSpecification | undefined> {
  try {
    const content = await readBytes(runPaths(dirname(events)).specification, 0, MAX_BYTES)
    return schema.safeParse(parse(content.toString())).data
  } catch {
    return undefined // missing, or not written by murmur
  }
}
