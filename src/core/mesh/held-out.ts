// What the sites' held-out losses say about the model. Training losses would not do: a small site lowers its own by
// memorizing its examples.
import type { Account, HeldOut } from '../events/account.ts'
import type { SiteScores } from '../events/run-report.ts'
import { median } from '../math/median.ts'
import { CLEARLY, FEWEST_COMPARED, NEGLIGIBLE } from './margins.ts'

/**
 * A loss stands out if it is this many `times` the others', and `excess` nats above it. Small losses can differ by a
 * large factor where the model serves all sites well, whereas so many nats make the right answer a quarter less likely.
 */
const HIGHER = { times: 1.25, excess: 0.3 }

/** A site that has this share of its work in the model has had its chance to be learned. */
export const WHOLE = 1 - NEGLIGIBLE

/** Returns what a site's scores say of its held-out data; undefined if they have no validation. */
export function heldOutOf({ before, after, curve, measuredLate }: SiteScores): HeldOut | undefined {
  if (!after || after.loss === null) return undefined
  const rounded = (loss: number): number => Number(loss.toPrecision(4))
  return {
    step: curve.at(-1)?.[0] ?? 0,
    loss: rounded(after.loss),
    ...(typeof before?.loss === 'number' && !measuredLate && { first: rounded(before.loss) }),
    lowest: rounded(Math.min(after.loss, ...curve.map(([, loss]) => loss))),
  }
}

/** Whether the model does clearly worse on one site's held-out data than on most other sites'. */
export function isServedWorse({ loss }: HeldOut, others: readonly HeldOut[]): boolean {
  const usual = median(others.map(other => other.loss))
  return others.length > 0 && loss > Math.max(HIGHER.times * usual, usual + HIGHER.excess)
}

/** Whether the model serves a site worse than most others, and has also gained under half as much there. */
export function hasGainedLittle(own: HeldOut, others: readonly HeldOut[]): boolean {
  const gain = ({ loss, first = loss }: HeldOut): number => (first - loss) / Math.abs(first || 1)
  return own.first !== undefined && isServedWorse(own, others) && CLEARLY * gain(own) < median(others.map(gain))
}

const hasFallen = (loss: number, first: number): boolean => loss < first - NEGLIGIBLE * Math.abs(first)

/**
 * Returns the sites whose data the model has not learned at all, although their work has reached it and it has learned
 * most other sites' data. A site whose task is merely harder improves too, however slowly.
 */
export function unlearnedSites<Site extends { account?: Account | undefined }>(sites: readonly Site[]): Site[] {
  const scored = sites.filter(({ account }) => account?.heldOut?.first !== undefined)
  if (scored.length < FEWEST_COMPARED) return []
  return scored.filter(site => {
    const { work, unmixed = 0, heldOut } = site.account!
    const { first, loss, lowest } = heldOut!
    if (Math.min(work, 1 - unmixed) < WHOLE || loss < first! || hasFallen(lowest, first!)) return false
    const others = scored.flatMap(other => (other === site ? [] : other.account!.heldOut!))
    const learned = others.filter(other => hasFallen(other.loss, other.first!))
    return 2 * learned.length > others.length && isServedWorse(heldOut!, others)
  })
}

/** Words the finding of `unlearnedSites`, with its advice. */
export const unlearnedText = (names: string): string =>
  `At ${names}, the validation loss is no lower than the starting model's, while the other sites' has fallen. Look for swapped columns or mixed-up labels there with \`murmur data\`. \`murmur compare\` shows whether joining paid`
