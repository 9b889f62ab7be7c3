import * as z from 'zod'
import { modelHash } from '../../run/records/report-schema.ts'
import { OBJECTIONS, type Objection } from './terms.ts'

// What an enrolled site tells the others about itself. No field takes free text, so no file name or line of data can travel.

const MOST_KEYS = 8
export const MOST_NAMED_SITES = 64

const runId = z.string().regex(/^[0-9a-f]{32}$/)
/** The sequence number of the announcement that the site was answering. A state without one holds for every round. */
const sequence = z.int().min(0).optional()

export const siteState = z.discriminatedUnion('kind', [
  z.object({ kind: z.enum(['ready', 'left']) }),
  z.object({ kind: z.literal('training'), run: runId }),
  z.object({ kind: z.literal('failed'), sequence, code: z.string().regex(/^[A-Z_]{1,32}$/) }),
  z.object({
    kind: z.literal('refusing'),
    sequence,
    objections: z.array(z.enum(['protection', 'data', 'exposure', 'restart', 'settings'])).max(5),
    keys: z.array(z.string().regex(/^[\w.]{1,64}$/)).max(MOST_KEYS),
  }),
])

/** A site's last finished round. */
export const siteResult = z.object({
  round: z.int().min(1),
  run: runId,
  model: modelHash,
  /** The hash of the checkpoint's values, if others may fetch them. */
  parameters: modelHash.optional(),
  /** The other sites that finished with this model. Sent only until the round's end is announced. */
  sites: z.array(z.string().max(64)).max(MOST_NAMED_SITES).optional(),
})

export type SiteState = z.output<typeof siteState>
export type SiteResult = z.output<typeof siteResult>

export function refusing(objections: readonly Objection[], sequence: number): SiteState {
  const keys = objections.flatMap(({ changes }) => changes.map(({ key }) => key.replace(/[^\w.]/g, '_').slice(0, 64)))
  return { kind: 'refusing', sequence, objections: objections.map(({ kind }) => kind), keys: keys.slice(0, MOST_KEYS) }
}

/** Describes a state as the rest of a sentence that begins with the site's name. */
export function stateText(state: SiteState): string {
  switch (state.kind) {
    case 'failed':
      if (state.code === 'FORMAT_TOO_NEW') return 'cannot read the round, and must upgrade murmur'
      if (state.code === 'PROTOCOL_MISMATCH') return 'runs another version of murmur: upgrade the older one'
      if (state.code === 'ANSWER_NEEDED') return 'stays out until its operator answers the question in its log'
      return `has failed with ${state.code}; its own log has the details`
    case 'refusing': {
      const what = state.objections.map(kind => OBJECTIONS[kind]).join(', nor to ')
      return `stays out: its operator has not agreed to ${what} (${state.keys.join(', ')})`
    }
    case 'left':
      return 'has left'
    default:
      return `is ${state.kind}`
  }
}
