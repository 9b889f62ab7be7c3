import * as z from 'zod'

/** A site's latest loss on its held-out data. */
export interface HeldOut {
  /** The site's step at which the loss was measured. */
  step: number
  loss: number
  /** The starting model's loss; absent if the site never had that model. */
  first?: number | undefined
  /** The lowest loss so far. */
  lowest: number
}

/**
 * The facts that a site reports about itself, from which all verdicts on a run follow. Its times are those of about the
 * last half minute while it trains, and those of its whole session in a result.
 */
export interface Account {
  /** The seconds for which the site has trained or waited in this session. */
  seconds: number
  /** The share of its time that went into steps. */
  computing: number
  /** The shares of its time in which it waited for other sites, and for the network. */
  sites: number
  network: number
  /** The tokens, or else the steps, of a second of computing. */
  speed: number
  /** Present while the site makes no steps. */
  isIdle?: true | undefined
  /** Present while it makes none although it waits for nothing, as when its script has been paused. */
  isStalled?: true | undefined
  /** The number of sites without which it is going on, if any. One who watches by invitation may never have met them. */
  without?: number | undefined
  /** The peer id of the site with which this one's transfers take much longer than with the rest. */
  slowLink?: string | undefined
  /** The share of the site's work that has reached the model. */
  work: number
  /** The share of its steps that took so long to reach the other sites that the model may have learned little from them. */
  unmixed?: number | undefined
  /** Absent without validation data, and if the site withholds its scores. */
  heldOut?: HeldOut | undefined
  /** Present while the site's training loss is in a spike. */
  hasSpike?: true | undefined
}

const share = z.number().min(0).max(1)
const amount = z.number().min(0).max(1e15)
const loss = z.number().min(-1e30).max(1e30)

export const accountSchema = z.object({
  seconds: amount,
  computing: share,
  sites: share,
  network: share,
  speed: amount,
  isIdle: z.literal(true).optional(),
  isStalled: z.literal(true).optional(),
  without: z.int().min(1).optional(),
  slowLink: z
    .string()
    .regex(/^\P{C}{1,128}$/u)
    .optional(),
  work: share,
  unmixed: share.optional(),
  heldOut: z
    .object({ step: z.int().min(0), loss, first: loss.optional(), lowest: loss })
    .optional()
    .catch(undefined),
  hasSpike: z.literal(true).optional(),
}) satisfies z.ZodType<Account>
