import * as z from 'zod'
import { median } from '../../core/math/median.ts'
import type { ComputeTimeInit } from '../../network/simulation/compute-time.ts'
import type { LinksInit } from '../../network/simulation/links.ts'

/** Equal links whose bandwidth follows from the model's size and speed, so that a small model stands in for a large one. */
export const relativeLinksSchema = z.strictObject({
  kind: z.literal('relative'),
  /** Steps in which a link carries one byte a parameter. */
  stepsToSendInt8Model: z.number().min(1e-6).max(1e6),
  /**
   * The milliseconds of a step. They are stated, not measured, so that all arms have the same links.
   * @default that of `compute`; a `command` needs it
   */
  stepMs: z.number().min(1e-3).max(1e9).optional(),
  /** The one-way latency, in milliseconds. */
  latency: z.number().min(0).default(10),
})

export type RelativeLinks = z.output<typeof relativeLinksSchema>

/** Turns relative links into uniform ones for a model's size. Other kinds of links stay as they are. */
export function absoluteLinks(
  { links, compute }: { links: LinksInit | RelativeLinks; compute: ComputeTimeInit },
  parameters: number,
): LinksInit {
  if (links.kind !== 'relative') return links
  const stepMs =
    links.stepMs ?? (compute.kind === 'recorded' ? median(compute.peers.flatMap(({ steps }) => steps)) : compute.base)
  const megabits = (8 * parameters) / (1000 * stepMs * links.stepsToSendInt8Model)
  return { kind: 'uniform', latency: links.latency, up: megabits, down: megabits }
}
