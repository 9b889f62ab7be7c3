import * as z from 'zod'
import { accountSchema } from '../../core/events/account.ts'
import { declareProtocol, declareTopic } from '../../core/mesh/protocols.ts'
import { finalShards, shardClaims } from '../../run/checkpoint/shard-claims.ts'
import {
  criterionSchema,
  deliverySchema,
  measured,
  missingReason,
  modelHash,
  scoresSchema,
  waitSchema,
} from '../../run/records/report-schema.ts'
import { claimSchema } from './claim.ts'
import { classesSchema, vitalsSchema } from './vitals.ts'

/** The largest number of other sites that a report lists in one field. */
export const MOST_LISTED = 64

const peerId = z.string().max(128)

export const departure = z.object({ peer: peerId, signature: z.base64().max(128) })

export type Departure = z.output<typeof departure>

/** What a site tells the others about itself. None of it can be verified. */
export const siteReport = z.object({
  version: z.int().min(1),
  plan: z.object({
    steps: z.int().min(1).optional(),
    examples: z.int().min(0).optional(),
    /** The site's weight in exchanges. See `Contribution.weight`. */
    weight: z.number().min(1e-30).max(1e30).optional(),
  }),
  /** The site's progress; absent until it holds the swarm's parameters. */
  progress: z
    .object({
      step: z.int().min(0).optional(),
      /** The site's latest steps that no exchange has passed on yet. Absent if they are few. */
      onlyHere: z.int().min(0).optional(),
      /** Under a deadline: milliseconds from one step to the next. */
      stepMs: z.number().min(0).optional(),
      /** Whether the site stands still until its exchanges are through. */
      waitsForNetwork: z.boolean().optional(),
      /** Under all-reduce: whether the site has begun a step, which needs all others. */
      isStepping: z.boolean().optional(),
      /** The site's `Claim.checksum` before that step. */
      steppingFrom: z.int().min(0).optional(),
      /** The share of the run that is over at the site; absent if its loop has no known end. */
      done: z.number().min(0).max(1).optional(),
    })
    .optional(),
  /** The site's claim about its model. Sent only in a request to compare models, and in its answer. */
  model: claimSchema.optional().catch(undefined),
  /** Where the site's loop last loaded other weights: a share of the run, or a step where sites train freely. */
  reloadedAt: z.number().min(0).optional().catch(undefined),
  /** The site's latest step with NaN, and whether it went on from the common model. */
  diverged: z
    .object({ step: z.int().min(0), recovers: z.boolean() })
    .optional()
    .catch(undefined),
  /** The usual norm of the site's gradient before clipping; null if it withholds that. */
  gradientNorm: z.number().gt(0).nullish().catch(undefined),
  vitals: vitalsSchema.optional().catch(undefined),
  /** The classes of the site's data, if it is a user's own loop that knows them. */
  classes: classesSchema.optional().catch(undefined),
  /** What chooses the site's best model; null if its script has declared nothing. @default its `validation` is a loss */
  criterion: criterionSchema.nullish().catch(undefined),
  /** Whether the site's trainer validates by itself, so that it scores candidates only at the end. */
  validatesItself: z.boolean().optional(),
  /** Whether the site has had its turn to offer its best model at the end. */
  hasOffered: z.boolean().optional(),
  /** The hash of the run's starting model, if the site has had it. */
  start: modelHash.optional(),
  /** The site's latest value of its criterion, or else its validation loss, for early stopping. */
  validation: z
    .object({ step: z.int().min(0), loss: measured })
    .optional()
    .catch(undefined),
  /** The share of the run at which the site stopped early. */
  stoppedAt: z.number().min(0).max(1).optional(),
  /** Whether the organizer ended the run at `stoppedAt`. */
  isOrdered: z.boolean().optional(),
  wait: waitSchema.optional().catch(undefined),
  delivery: deliverySchema.optional().catch(undefined),
  /** The absent sites that the site has stopped waiting for. */
  dropped: z.array(peerId).max(MOST_LISTED).optional(),
  /** Members to which the site has no path, although their heartbeats arrive. */
  unreachable: z.array(peerId).max(MOST_LISTED).optional().catch(undefined),
  /** The sites that have left for good. */
  departures: z.array(departure).max(MOST_LISTED).optional(),
  /** In a large swarm: all sites fewer than so many hops away have finished, and wait for nobody. */
  doneWithin: z.int().min(0).optional(),
  /** Whether the run has as many peers as it may. Sent only in an answer to a joiner. */
  isFull: z.boolean().optional(),
  /** What the site knows of each stage, slice or expert. Sent only where the model is split. */
  parts: shardClaims.optional().catch(undefined),
  finalShards: finalShards.optional().catch(undefined),
  result: z
    .object({
      model: modelHash,
      /** The site's `--wait-for`, which no remedy should advise again. */
      quorum: z.int().min(1).optional().catch(undefined),
      scores: scoresSchema.optional().catch(undefined),
      missing: z
        .array(
          z.object({
            peer: peerId,
            name: z
              .string()
              .regex(/^[\p{L}\p{M}\p{N}._ -]{1,128}$/u)
              .optional()
              .catch(undefined),
            reason: missingReason.catch('absent'),
          }),
        )
        .max(MOST_LISTED),
      /** The site's account of its whole session. */
      account: accountSchema.optional().catch(undefined),
      /** The shares of the run that this site trained without each of these others. */
      missed: z
        .array(z.object({ peer: peerId, share: z.number().min(0).max(1), reason: missingReason.catch('absent') }))
        .max(MOST_LISTED)
        .optional()
        .catch(undefined),
    })
    .optional(),
})

export type SiteReport = z.output<typeof siteReport>

/** The message that opens a stream. The answer is a report, and with `follow` another one whenever there is news. */
const reportRequest = z.object({ run: z.string().max(128), follow: z.boolean(), report: siteReport })

/** A report that only names the fields that are the `same` as in the stream's last report. */
const delta = siteReport.extend({ same: z.array(z.string()).optional() })

export const SITE_PROTOCOL = declareProtocol({
  id: '/murmuration/site/4.0.0',
  schemas: { question: reportRequest, answer: delta },
  deadlineMs: 15_000,
  discloses: 'protocol',
  inSecureRun: 'allowed',
})

/** Carries the rare reports that all sites of a large swarm need. */
export const SITE_TOPIC = declareTopic({
  name: 'site',
  schemas: { report: siteReport },
  discloses: 'protocol',
  inSecureRun: 'allowed',
})
