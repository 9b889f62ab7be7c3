import type { Delivery, SiteDelivery } from '../../core/events/delivery.ts'
import { median } from '../../core/math/median.ts'
import { linkRemedy } from '../../core/mesh/link-limit.ts'
import { namesText } from './result-text.ts'

/**
 * A site's own link is slow below this share of the usual density. Density swings tenfold even on equal links, so its
 * changes must also be this many times as late as usual.
 */
const SLOW = { density: 0.5, lateness: 2.5 }

type NameOf = (peer: string) => string

/** Formats a share as a percentage with two significant digits, since a density may be far below 1%. */
export const shareText = (share: number): string => `${Number((100 * share).toPrecision(2))}%`

/** Names what limits a site's updates under `sparse` averaging, such as "lab-b's link"; null without a limit. */
export function limitText({ limit, limitedBy }: Delivery, nameOf: NameOf): string | null {
  if (limit === 'link') return limitedBy === undefined ? 'a link' : `${nameOf(limitedBy)}'s link`
  return limit === 'processor' ? 'its processor' : null
}

/**
 * Returns one line about all sites of whose learning too little reaches the shared model, the worst first; undefined if
 * there are none.
 */
export function undeliveredText(
  sites: readonly { name: string; delivery?: SiteDelivery | undefined }[],
  nameOf: NameOf,
): string | undefined {
  const low = sites.flatMap(({ name, delivery }) => (delivery?.isLow ? { name, ...delivery } : []))
  if (low.length === 0) return undefined
  low.sort((a, b) => a.delivered - b.delivered)
  const shares = namesText(low.map(({ name, delivered }) => ({ name: `${shareText(delivered)} from ${name}` })))
  const { link, processor } = Object.groupBy(low, ({ limit }) => limit)
  const links = [...new Set(link?.map(site => limitText(site, nameOf)!))].map(name => ({ name }))
  return [
    `Little of what was learned has reached the shared model: ${shares}.`,
    link && `Updates are limited by ${namesText(links)}.`,
    processor && `The processor limits those of ${namesText(processor)}.`,
    link || processor ? `${linkRemedy('sparse')}${link ? ', or get a faster link' : ''}.` : 'Train for more steps.',
  ]
    .filter(Boolean)
    .join(' ')
}

/** Words how late a site's changes arrive, such as "12 steps". */
export const lateText = (steps: number): string => `${Math.round(steps)} ${Math.round(steps) === 1 ? 'step' : 'steps'}`

/** Words a delivery for a status line: how late changes arrive, or how few of them do if that is too little. */
export const deliveryText = ({ delivered, lateSteps, isLow }: SiteDelivery): string =>
  isLow || lateSteps === undefined ? `${shareText(delivered)} delivered` : `changes ${lateText(lateSteps)} late`

/** Returns one line about a link that is much slower than the other sites'; undefined if there is none. */
export function slowLinkText(
  sites: readonly { id: string; name: string; delivery?: SiteDelivery | undefined }[],
): string | undefined {
  const all = sites.flatMap(({ id, name, delivery }) => (delivery ? { ...delivery, id, name } : []))
  // With two sites, either end may be the slow one.
  if (all.length < 3) return undefined
  const usual = (key: 'density' | 'lateSteps'): number => median(all.map(site => site[key] ?? 0))
  const lags = ({ id, limitedBy, density, lateSteps = 0 }: (typeof all)[number]): boolean =>
    limitedBy === id && density < SLOW.density * usual('density') && lateSteps > SLOW.lateness * usual('lateSteps')
  // A site names its own link whenever its paths are alike, so that is no evidence.
  const limitsMost = (named: string): boolean =>
    2 * all.filter(({ id, limitedBy }) => id !== named && limitedBy === named).length > all.length - 1
  const slow = all.find(site => site.takesMerged || lags(site) || limitsMost(site.id))
  if (!slow) return undefined
  const late = `its changes arrive ${lateText(slow.lateSteps ?? 0)} late, against ${Math.round(usual('lateSteps'))} at most sites`
  const effects = [slow.takesMerged && 'it gets their updates merged', lags(slow) && late].filter(Boolean)
  const effect = effects.length > 0 ? `, so ${effects.join(', and ')}` : ", and limits all sites' updates"
  return `${slow.name}'s link is much slower than the others${effect}. ${linkRemedy('sparse')}, or get a faster link.`
}
