import * as z from 'zod'

/** Causes come before their effects, and a message names the first that differs. */
export const MEASURES = ['rate', 'gradient', 'statistic', 'update'] as const

const MOST_READINGS = 16

/** A site is judged by its first steps: later it has converged, or diverged, or spoilt the others' measurements. */
export const OPENING_STEPS = 4

const size = z
  .number()
  .min(0)
  .transform(value => Math.min(value, 1e30))

const subject = z.object({
  measure: z.enum(MEASURES),
  /** The optimizer or tensor. Only readings of the same are compared. */
  of: z.string().regex(/^\P{C}{0,128}$/u),
})

/** `ceiling` is the most that the same setup could have shown on other data. */
export const readingsSchema = z
  .array(subject.extend({ measure: z.enum([...MEASURES, 'loss']), value: size, ceiling: size }))
  .max(MOST_READINGS)

const difference = subject.extend({ ratio: size, isLeftOut: z.boolean() })

/** The most specific comes first. */
export const CONCERNS = ['spike', 'answers', 'overfitting', 'reload'] as const

/** Of the tensors that are neither averaged nor local. */
export const fingerprintSchema = z.object({
  /** Hashes of their names, which must be equal for a comparison, and of their number formats. */
  of: z.string().max(16),
  types: z.string().max(16),
  /** Projections of them all. None if the model is known to be no other site's. */
  values: z.array(z.number()).max(8),
  /** The most that their formats add to a projection. */
  rounding: size,
})

/** What a site tells the others about its training. */
export const vitalsSchema = z.object({
  /** Steps of this session, up to `OPENING_STEPS`. */
  steps: z.int().min(0),
  readings: readingsSchema,
  /** Its own finding: no site can accuse another. */
  difference: difference.optional(),
  /** Other releases name more, which are ignored. */
  concerns: z
    .array(z.string())
    .max(8)
    .transform(names => CONCERNS.filter(each => names.includes(each)))
    .optional()
    .catch(undefined),
  fingerprint: fingerprintSchema.optional(),
  wantsToStop: z.boolean().optional(),
})

export type Reading = z.output<typeof readingsSchema>[number]
export type Concern = (typeof CONCERNS)[number]
export type Fingerprint = z.output<typeof fingerprintSchema>
export type Difference = z.output<typeof difference>
export type Vitals = z.output<typeof vitalsSchema>

/** What a loop says about itself beside its steps. */
export interface LoopNotes {
  fingerprint?: Fingerprint | undefined
  /** Whether its own rule for early stopping has fired. */
  wantsToStop?: boolean | undefined
  /** Whether it has loaded other weights, which were refused. */
  hasReloaded?: boolean | undefined
  /** Whether from now on it goes on from any step that the peer names. */
  followsSteps?: boolean | undefined
  /** Whether it trains with differential privacy, so that the peer sends only what a private site may. */
  isPrivate?: boolean | undefined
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
    // A model that fits a site's data has small gradients there, in proportion to the loss. New data would look like a mistake beside it.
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
