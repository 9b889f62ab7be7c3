import * as z from 'zod'

/** A number that may be NaN. JSON writes null for NaN and infinity, so a diverged loss is read back as NaN. */
const real = z.union([z.number(), z.null().transform(() => Number.NaN)])
const count = z.int().nonnegative()
const amount = z.number().nonnegative()
const name = z.string().min(1)

/** The three costs by which arms are compared, summed over all peers. */
const cost = {
  /** Tokens trained on by all peers together. */
  tokens: amount,
  /** Virtual seconds since the start. */
  time: amount,
  /** Bytes sent by all peers together, including retries and metadata. */
  bytes: amount,
}

/** The averaging rounds that a model has taken. Asynchronous algorithms have none. */
const rounds = count.optional()

/** The examples on which a cell's models were scored. */
const scoredSchema = z.object({
  set: z.enum(['validation', 'test']),
  /** The number of images, examples or windows of text. */
  examples: count,
  /** A fingerprint of the cell's whole data, and a checksum of the scored examples. */
  data: name,
  checksum: name,
})

/** The validation scores of one site's own model. Sites are numbered from 0. */
const siteScoreSchema = z.object({
  site: count,
  loss: real,
  metrics: z.record(name, real).optional(),
  /** The mean loss of the site's own batches since the sample before. Absent if it made no step. */
  trainingLoss: real.optional(),
})

/** What a site trained on. A script says at most how many examples it has. */
const holdingSchema = z.object({
  site: count,
  partition: count.optional(),
  /** Images, examples or windows of text. */
  examples: amount.optional(),
  /** The number of the site's images in each class. */
  classes: z.record(z.string(), count).optional(),
})

/** One evaluation on the validation or test set. Losses in nats per token. */
const sampleSchema = z.object({
  ...cost,
  rounds,
  /** Steps of a site, as a mean over the sites. Only in cells of a `command`. */
  steps: amount.optional(),
  /** The loss of the averaged model: the mean of the live peers' parameters. */
  lossMean: real,
  /** Mean over the peers of their local models' losses. */
  lossOfPeersMean: real,
  /** The loss of the worst peer's own model. */
  lossOfWorstPeer: real,
  /** The lowest accuracy of any peer, if the model measures it. */
  accuracyOfWorstPeer: real.optional(),
  /** What the evaluation names beside the loss, of the same models as `lossMean`. */
  metrics: z.record(name, real).optional(),
  /** The mean of the sites' `trainingLoss`. */
  trainingLoss: real.optional(),
  /** The sites whose own models were evaluated. */
  sites: z.array(siteScoreSchema).optional(),
  /** The consensus distance: Xi = (1/n) sum ||x_i - xbar||^2 over the live peers. */
  consensusDistance: real,
  /** The consensus distance relative to the mean's size: Xi / ||xbar||^2. */
  relativeConsensusDistance: real,
  /** The largest ||x_i - x_j|| among the peers whose local models were evaluated; undefined if nothing was trained. */
  largestPairDistance: real.optional(),
  /** The smallest cosine <x_i, x_j> / (||x_i|| ||x_j||) over the same pairs. */
  smallestPairCosine: real.optional(),
})

const summarySchema = z.object({
  /** Counts by local steps, as in run/records/staleness-counts.ts: the last of 1025 counts holds everything above. */
  staleness: z.object({ counts: z.array(count).max(1025), total: count, max: amount }),
  /** Share of their time up in which peers did not compute: mean over the peers, in [0, 1]. */
  idleShare: z.number().min(0).max(1),
  /** Shares of that time: waiting for exchanges, for sites that were behind, and what a mean site's bytes take on the slowest link. */
  waited: z.object({ network: amount, sites: amount, transfer: amount.optional() }).optional(),
  /** Share of the time up that lay before the peers' first steps or after their last. */
  outsideSteps: amount.optional(),
  /** Whether the script counted no tokens, so that `tokens` are the steps of all sites. */
  countsSteps: z.boolean().optional(),
  /** The exchanges, as their initiators counted them. */
  exchanges: z.object({ tried: count, ok: count, failed: z.record(z.string(), count) }),
  bytesPerPeerPerStep: amount,
  bytesPerToken: amount,
  /** The target and what reaching it cost. Undefined in an experiment without a target. */
  target: z
    .object({
      /** The averaged model's target loss, in nats per token; absent where the target is a metric's. */
      loss: z.number().optional(),
      metric: z.object({ name, value: z.number() }).optional(),
      /** The costs when the model first reached the target; undefined if it never did. */
      reached: z.object({ ...cost, rounds }).optional(),
    })
    .optional(),
  /** Seconds until the first peer began to train. The times of all samples but the first include them. @default 0 */
  started: amount.optional(),
  /** Seconds that this machine took to compute the cell. */
  wallSeconds: amount,
})

/** A label of what a cell ran under: `churn: "10%"`, `peers: 64`, `data: dirichlet(0.1)`. */
const conditionSchema = z.union([z.string(), z.number()])

const tuningSchema = z.object({
  /** What the candidates were compared by: `loss` or a metric's name. */
  by: name,
  /** The index of the chosen candidate. */
  chosen: count,
  /** What each candidate changes, by dotted keys, and its final value on the tuning seed. */
  candidates: z.array(z.object({ changes: z.record(z.string(), z.unknown()), value: real })),
})

/** One finished cell of an experiment: one arm under one seed and one set of conditions. */
export const cellRecordSchema = z
  .object({
    format: z.literal(1),
    experiment: name,
    arm: name,
    seed: z.int(),
    conditions: z.record(name, conditionSchema),
    /** The non-inferiority margin that the experiment's file had when the cell began, in nats per token. */
    margin: amount.optional(),
    /** `censored`: the run spent its budget without reaching the target loss. `failed`: the run ended early. */
    status: z.enum(['finished', 'censored', 'failed']),
    /** Why the cell failed, in one line. */
    reason: z.string().min(1).optional(),
    /**
     * The samples in the order in which they were taken; the last has the final values. Empty only if the cell failed.
     */
    samples: z.array(sampleSchema),
    /** The last sample, but with the models that the sites had just before their final mean. Absent if they took none. */
    beforeFinalMean: sampleSchema.optional(),
    /** How many models the sites ended with, if they had no common one. Such a cell is never compared with others. */
    differentModels: z.int().min(2).optional(),
    /** How the training data was divided. */
    data: z.object({ partitions: count.optional(), sites: z.array(holdingSchema) }).optional(),
    /** Absent for a script, which scores itself. */
    scored: scoredSchema.optional(),
    /** The topology, if it is the same graph in every averaging round. */
    graph: z.object({ kind: name, spectralGap: z.number() }).optional(),
    /** The size and a checksum of the model with which a script began. */
    start: z.object({ parameters: count, checksum: name }).optional(),
    summary: summarySchema,
    /**
     * How the cell's settings were chosen. Only reports have this: a cell's own file outlasts a change of other
     * candidates.
     */
    tuning: tuningSchema.optional(),
    versions: z.object({
      /** The commit of this program's source; undefined outside a clone. */
      commit: z.string().optional(),
      murmur: name,
    }),
  })
  .superRefine((record, context) => {
    for (const problem of contradictions(record)) context.addIssue({ code: 'custom', ...problem })
  })

export type CellRecord = z.infer<typeof cellRecordSchema>
export type CellSample = z.infer<typeof sampleSchema>
export type CellSummary = z.infer<typeof summarySchema>
export type SiteScore = z.infer<typeof siteScoreSchema>
export type Holding = z.infer<typeof holdingSchema>
export type Scored = z.infer<typeof scoredSchema>
export type Tuning = z.infer<typeof tuningSchema>
export type Conditions = CellRecord['conditions']
/** A cost: tokens, virtual seconds or bytes. */
export type Currency = keyof typeof cost

/** What a cell has measured. */
export type Sampled = Pick<CellRecord, 'samples' | 'beforeFinalMean'>

/** A cell's samples, of which the last one still shows how the sites differ. */
export const ownSamples = ({ samples, beforeFinalMean }: Sampled): CellSample[] =>
  beforeFinalMean ? samples.with(-1, beforeFinalMean) : samples

interface Contradiction {
  path: (string | number)[]
  message: string
}

type Checked = Pick<CellRecord, 'status' | 'reason' | 'samples' | 'summary'>

function* contradictions({ status, reason, samples, summary }: Checked): Generator<Contradiction> {
  if (status === 'failed' && reason === undefined) yield { path: ['reason'], message: 'a failed cell needs a reason' }
  if (status !== 'failed' && samples.length === 0)
    yield { path: ['samples'], message: `a ${status} cell needs at least one sample` }
  const reached = summary.target?.reached !== undefined
  if (status === 'censored' && (reached || !summary.target))
    yield { path: ['status'], message: 'only a cell that missed its target loss is censored' }
  if (status === 'finished' && summary.target && !reached)
    yield { path: ['status'], message: 'a cell that missed its target loss is censored, not finished' }
  for (const [i, sample] of samples.entries()) {
    const before = samples[i - 1]
    for (const currency of ['tokens', 'time', 'bytes'] as const) {
      if (before && sample[currency] < before[currency])
        yield { path: ['samples', i, currency], message: `falls from ${before[currency]} to ${sample[currency]}` }
    }
  }
}
