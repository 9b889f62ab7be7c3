import type { CellSample, Holding } from '../cell-record.ts'
import { NOTHING } from '../figure/format.ts'
import { type Score, siteScore } from '../score.ts'
import type { ArmResult } from './arm-result.ts'
import { formatOf, type Table } from './table.ts'

/** The page lists so many sites of a cell, and so many classes of a site. sites.csv has all. */
const MOST = { sites: 64, classes: 10 }

/** What each site held and scored under the arm's first seed. Undefined if the cell has no scores of sites. */
export function siteTable(arm: ArmResult, score: Score): Table | undefined {
  const [cell] = arm.complete.values()
  const sites = cell?.data?.sites.slice(0, MOST.sites)
  if (!cell || !sites) return undefined
  const scored = (sample: CellSample | undefined) => (held: Holding) => {
    const found = sample?.sites?.find(({ site }) => site === held.site)
    return found && formatOf(score).value(siteScore(found, score))
  }
  const all: [title: string, read: (held: Holding) => string | number | undefined][] = [
    ['site', held => held.site],
    ['partition', held => held.partition],
    ['examples', held => held.examples],
    ['classes (images)', held => describeClasses(held, MOST.classes)],
    [`${score.name} before the final mean`, scored(cell.beforeFinalMean)],
    [`final ${score.name}`, scored(cell.samples.at(-1))],
  ]
  const columns = all.filter(([, read]) => sites.some(held => read(held) !== undefined))
  return {
    caption: `${sites.length < cell.data!.sites.length ? `The first ${sites.length} sites` : 'Sites'} under seed ${cell.seed}`,
    titles: ['arm', ...columns.map(([title]) => title)],
    rows: sites.map(held => ({ arm, cells: columns.map(([, read]) => String(read(held) ?? NOTHING)) })),
  }
}

/** Lists a site's classes, the largest first, as in "cat (135), dog (120)". */
export function describeClasses(held: Holding | undefined, most = Infinity): string | undefined {
  if (!held?.classes) return undefined
  const all = Object.entries(held.classes).sort(([, a], [, b]) => b - a)
  const listed = all.slice(0, most).map(([name, images]) => `${name} (${images})`)
  return [...listed, ...(all.length > most ? [`${all.length - most} more`] : [])].join(', ')
}
