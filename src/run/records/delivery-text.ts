import type { Delivery, SiteDelivery } from '../../core/events/delivery.ts'
import { linkRemedy } from '../../core/mesh/hold-up.ts'
import { namesText } from './result-text.ts'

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
