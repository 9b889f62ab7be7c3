import { commandName } from '../../core/command-name.ts'
import type { RunReport } from '../../core/events/run-report.ts'
import { areMany } from '../../core/mesh/spread.ts'
import { NOT_COMPARED } from '../../run/records/report-table.ts'
import { namesText } from '../../run/records/result-text.ts'
import { divisionOf } from '../../run/specification/division.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { printable } from '../format.ts'
import type { SiteProtection } from './site-protection.ts'

export const SHARED_ROWS =
  'Not checked: whether another site trained on the same examples, which would overstate the scores.'

/** Returns the caveats of a report that no single site can check. */
export const caveatsOf = ({ sites }: RunReport): string[] => (sites.length > 1 ? [SHARED_ROWS] : [])

/** Says with whom a site has exchanged, according to its audit log. Only a report of many sites has this text. */
export function partnersText({ sites }: RunReport, site: SiteProtection | undefined): string | undefined {
  const partners = site?.recipients.flatMap(({ name, exchanges }) => (name && exchanges > 0 ? { name } : [])) ?? []
  if (!areMany(sites.length) || partners.length === 0) return undefined
  return printable(
    `${site?.name ?? 'This site'} exchanged with ${partners.length} of the ${sites.length - 1} other sites: ${namesText(partners)}. A site records only its own partners; \`murmur dashboard\` draws the whole graph from all sites' directories.`,
  )
}

/** A site's comparison of the run's model with training alone. */
export interface AloneSection {
  site?: string
  aloneStart?: string | undefined
  advice: string
  tables: { heading: string; titles: string[]; rows: string[][] }[]
  notes: string[]
}

/**
 * Says which command would compare the run with training alone. Returns undefined for a run of one site, and for a host
 * without data.
 * @param reader the site that reads the text. It is absent for a page, which is sent on and must not tell where this
 * machine has the run or the program.
 */
export function notComparedText(
  { sites }: RunReport,
  run: RunSpecification | undefined,
  reader?: { directory: string; self: string | null | undefined },
): string | undefined {
  const { directory, self } = reader ?? {}
  const isHost = run && divisionOf(run) && self && !sites.some(({ id }) => id === self)
  if (sites.length < 2 || isHost) return undefined
  const isPage = directory === undefined
  const [murmur, path] = isPage ? ['murmur', '<run directory>'] : [commandName(), directory]
  const code = (command: string): string => (isPage ? `\`${command}\`` : command)
  let how = `${code(`${murmur} train`)} with the same data and settings, then ${code(`${murmur} evaluate`)} on both directories`
  if (run?.base) how = code(`${murmur} compare "${path}"`)
  if (run?.model.kind === 'external')
    how = code(`murmur_mesh.compare(build, train, scores, ${JSON.stringify(path)}, steps)`)
  return `${NOT_COMPARED} To find out: ${printable(how)}`
}
