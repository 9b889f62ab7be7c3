import * as z from 'zod'

/** Each start of a site begins a log. So many fit into a message. */
export const MOST_LOGS = 1024

export const shortHash = z.string().regex(/^[0-9a-f]{16}$/)

export const countsByLog = z.record(shortHash, z.int().min(0)).refine(counts => Object.keys(counts).length <= MOST_LOGS)

/** Names the values of a model that sites share: its start, and how many updates of each log have been added. */
export const modelVersion = z.object({ base: shortHash, counts: countsByLog })

export type ModelVersion = z.output<typeof modelVersion>

/** Equal for equal versions. */
export const versionKey = ({ base, counts }: ModelVersion): string =>
  [
    base,
    ...Object.entries(counts)
      .flatMap(([log, count]) => (count > 0 ? `${log}:${count}` : []))
      .sort(),
  ].join()

export const updatesIn = ({ counts }: ModelVersion): number =>
  Object.values(counts).reduce((sum, count) => sum + count, 0)
