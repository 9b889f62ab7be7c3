import * as z from 'zod'

const withRound = z.looseObject({ round: z.looseObject({}) })

/**
 * Brings the parsed text of an announcement into today's shape. The text is signed, and stays as it is.
 *
 * Release 0.7.0 signed a round's specification as `settings`, and 0.8.0 and 0.9.0 as `canonical`. The other fields held
 * a decoy, which made still older sites ask for an upgrade.
 */
export function migrateAnnouncement(content: unknown): unknown {
  const { data } = withRound.safeParse(content)
  if (!data) return content
  const { canonical, settings, ...round } = data.round
  return { ...data, round: { ...round, specification: canonical ?? settings ?? round.specification } }
}
