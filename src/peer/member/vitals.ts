import * as z from 'zod'
import type { Criterion } from '../../core/events/run-report.ts'

/**
 * The quantities by which sites compare their training: the learning rate, the gradient, statistics such as those of
 * batch norms, and the update per step. Causes come before their effects, since a message names the first that differs.
 */
export const MEASURES = ['rate', 'gradient', 'statistic', 'update'] as const

const MOST_READINGS = 16

/**
 * The number of first steps by which a site is judged. Later it has converged, or diverged, or spoilt the others'
 * measurements.
 */
export const OPENING_STEPS = 4

const size = z
  .number()
  .min(0)
  .transform(value => Math.min(value, 1e30))

const subject = z.object({
  measure: z.enum(MEASURES),
  /** The optimizer or tensor that was measured. Only readings of the same one are compared. */
  of: z.string().regex(/^\P{C}{0,128}$/u),
})

/** A site's readings. A `ceiling` is the highest `value` that the same setup could have shown on other data. */
export const readingsSchema = z
  .array(subject.extend({ measure: z.enum([...MEASURES, 'loss']), value: size, ceiling: size }))
  .max(MOST_READINGS)

const difference = subject.extend({ ratio: size, isLeftOut: z.boolean() })

/** What a site can find wrong with the common model, the most specific first. */
export const CONCERNS = ['skips', 'spike', 'answers', 'overfitting', 'reload'] as const

/** A fingerprint of the tensors that are neither averaged nor local, by which sites check that those are equal. */
export const fingerprintSchema = z.object({
  /**
   * `of` is a hash of the tensors' names, which must be equal for a comparison, and `types` one of their number
   * formats.
   */
  of: z.string().max(16),
  types: z.string().max(16),
  /** Projections of all those tensors. Empty if the model is known to differ from every other site's. */
  values: z.array(z.number()).max(8),
  /** The most that rounding to their number formats adds to a projection. */
  rounding: size,
})

/** The names of a data set's classes, in the order of their numbers. A loop shortens a longer list to fit. */
export const classesSchema = z.array(z.string().max(96)).max(128)

/** What a site tells the others about its training. */
export const vitalsSchema = z.object({
  /** The number of steps in this session, up to `OPENING_STEPS`. */
  steps: z.int().min(0),
  readings: readingsSchema,
  /** How the site has found itself to differ. No site can accuse another. */
  difference: difference.optional(),
  concerns: z.array(z.enum(CONCERNS)).max(CONCERNS.length).optional().catch(undefined),
  fingerprint: fingerprintSchema.optional(),
  wantsToStop: z.boolean().optional(),
})

export type Reading = z.output<typeof readingsSchema>[number]
export type Concern = (typeof CONCERNS)[number]
export type Fingerprint = z.output<typeof fingerprintSchema>
export type Difference = z.output<typeof difference>
export type Vitals = z.output<typeof vitalsSchema>

/** What a user's training loop says about itself, beside its steps. */
export interface LoopNotes {
  fingerprint?: Fingerprint | undefined
  /** Whether the loop's own rule for early stopping has fired. */
  wantsToStop?: boolean | undefined
  /** Whether the loop has loaded other weights, which were refused. */
  hasReloaded?: boolean | undefined
  /** The number of its latest steps whose updates the loop has skipped. */
  skippedInARow?: number | undefined
  /** Whether the loop will go on from any step that the peer names. */
  followsSteps?: boolean | undefined
  /** Whether the loop trains with differential privacy, so that the peer sends only what a private site may. */
  isPrivate?: boolean | undefined
  /**
   * Whether the loop makes as many steps as the peer names, also beyond its plan. Unset, the loop has chosen to make its
   * own number whatever the other sites make.
   */
  lengthens?: boolean | undefined
  /** The steps to which an earlier peer process has lengthened the running loop. */
  lengthenedTo?: number | undefined
  /** The classes of the loop's data, for joiners to compare theirs with. */
  classes?: string[] | undefined
  /** The means of metrics that the loop logs on training batches, over its first and its latest steps. */
  logged?: Record<string, [first: number, last: number]> | undefined
  /** The only metrics that may leave the site, beside its criterion and those of a script's own `evaluate`. @default all */
  sharedMetrics?: string[] | undefined
  /** Whether the loop reports its own validations, and is asked for one only at the start and the end. */
  validatesItself?: boolean | undefined
  /** What chooses the best model; null if the script has declared nothing. @default the loss */
  criterion?: Criterion | null | undefined
  /** Whether the loop's validations yield only metrics. */
  lacksLoss?: boolean | undefined
}

/** What a user's training loop must know about the other sites. */
export interface LoopNews {
  /** The step after which the loop ends. It is beyond the loop's own plan only if that `lengthens`. */
  steps?: number | undefined
  /** The longest plan of another site, if `steps` is so much shorter that the loop should not begin. */
  neededSteps?: number | undefined
  /** The classes that the loop's data must have, and the name of a site that has them. */
  classes?: { site: string; names: string[] } | undefined
}

/** Whether another site has found that it differs, and has withdrawn from averaging. */
export const isLeftOut = (site: { report?: { vitals?: Vitals | undefined } }): boolean =>
  site.report?.vitals?.difference?.isLeftOut === true

const followsLoss = ({ measure }: Reading): boolean => measure !== 'rate' && measure !== 'statistic'

/** Sums up a session's readings: each value is the lower of its first steps' peak and the latest, each ceiling the highest so far. */
export class OwnReadings {
  readonly #known = new Map<string, { reading: Reading; opening: number; count: number }>()

  get all(): Reading[] {
    return Array.from(this.#known.values(), ({ reading }) => reading)
  }

  add(readings: readonly Reading[], loss: number): void {
    for (const reading of readings) this.#add(reading, loss)
    if (readings.some(followsLoss))
      this.#add({ measure: 'loss', of: '', value: Math.abs(loss), ceiling: Math.abs(loss) }, loss)
  }

  #add(reading: Reading, loss: number): void {
    // A model that fits a site's data has small gradients there, in proportion to the loss. The ceiling is divided by
    // that fit, or a site with new data would look like a mistake beside it.
    const fit = followsLoss(reading) ? Math.min(1, Math.abs(loss)) : 1
    const key = `${reading.measure} ${reading.of}`
    if (!Number.isFinite(reading.ceiling / fit) || (!this.#known.has(key) && this.#known.size >= MOST_READINGS)) return
    const known = this.#known.get(key) ?? { reading, opening: 0, count: 0 }
    const isOpening = known.count++ < OPENING_STEPS
    if (isOpening) known.opening = Math.max(known.opening, reading.value)
    known.reading = {
      ...reading,
      value: isOpening ? known.opening : Math.min(known.opening, reading.value),
      ceiling: Math.max(known.reading.ceiling, reading.ceiling / fit),
    }
    this.#known.set(key, known)
  }
}
