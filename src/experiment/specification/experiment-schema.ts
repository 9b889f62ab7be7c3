import * as z from 'zod'
import { privacySettings } from '../../compute/privacy/privacy-settings.ts'
import { keyDocumentation, path } from '../../core/settings/setting.ts'
import { fixedGraphOr, topologyKinds } from '../../exchange/topology/topologies.ts'
import { churnSchema } from '../../network/simulation/churn.ts'
import { computeTimeSchema } from '../../network/simulation/compute-time.ts'
import { linksSchema } from '../../network/simulation/links.ts'
import { attackSchema } from '../attacks/attacks.ts'
import { faultsSchema } from '../faults/fault-schedule.ts'
import { fedAvgSchema } from './fedavg-settings.ts'
import { relativeLinksSchema } from './relative-links.ts'

/** Most bytes of an experiment's file. */
export const MAXIMUM_BYTES = 256 * 1024

const name = z
  .string()
  .min(1)
  .max(60)
  .regex(/^[\p{L}\p{N}]\P{Cc}*$/u)
  .register(keyDocumentation, { description: 'A name.', form: 'a letter or digit first, without control characters' })

/** A text without control characters, because it is printed on terminals. */
const prose = (most: number): z.ZodString =>
  z
    .string()
    .min(1)
    .max(most)
    .regex(/^[\P{Cc}\n\t]*$/u)
    .register(keyDocumentation, { description: 'A text.', form: 'without control characters' })

/** Measures how a topology mixes vectors, without training: rounds of exact averaging of normal random vectors. */
const mixing = z.strictObject({
  topology: fixedGraphOr(topologyKinds),
  /** The number of peers in a group, for the topology `groups`. */
  size: z.int().min(2).max(65_536).optional(),
  /** The number of axes, for the topology `grid`. */
  dimensions: z.int().min(1).max(16).optional(),
  /** The number of regions, for the topology `regions`. Peers are assigned to them in turn. */
  regions: z.int().min(1).max(65_536).optional(),
  /** The averaging rounds from one exchange between leaders to the next, for the topology `regions`. */
  every: z.int().min(1).max(1_000_000).optional(),
  rounds: z.int().min(1).max(100_000).default(60),
  /** The length of a peer's vector. */
  width: z.int().min(1).max(1_000_000).default(8),
  /** Share of the exchanges that fail. */
  failures: z.number().min(0).max(1).default(0),
})

/** Speeds or links that are taken from a recorded run: the run directory of a peer or a swarm, or an events.jsonl. */
const trace = z.strictObject({ kind: z.literal('trace'), path: path() })

/** The settings of a cell: for all cells at the top level, changed by arms and conditions. */
const settings = {
  /** The number of peers that start together. */
  peers: z.int().min(1).max(65_536),
  /**
   * A run specification. The cell ends after `peers` times its `steps`; with `tokens`, the peers count and end as in a
   * real run. Its seed is the cell's.
   */
  run: z.record(z.string(), z.unknown()),
  compute: z.discriminatedUnion('kind', [...computeTimeSchema.options, trace]),
  links: z.discriminatedUnion('kind', [...linksSchema.options, relativeLinksSchema, trace]),
  churn: churnSchema,
  /** The faults of `murmur chaos`, drawn from the cell's seed. */
  faults: faultsSchema,
  attack: attackSchema,
  /** Every peer protects its data like this: see docs/guides/privacy.md. */
  privacy: privacySettings,
  mixing,
  /** FedAvg with a server, in place of the run's `averaging`. */
  fedavg: fedAvgSchema,
  /** The files or folders of a test set, in the format of the run's data. Every cell but those of tuning is scored on it. */
  test: z.union([path(), z.array(path()).min(1).max(1000)]),
  /** Variables for the experiment's `command`, such as a learning rate. */
  environment: z.record(
    z.string().regex(/^[A-Za-z_]\w*$/),
    z.union([z.string().regex(/^\P{Cc}*$/u), z.number(), z.boolean()]),
  ),
}

/** Changed settings. They are checked only after merging, because an arm may contain part of a setting. */
const changes = z.strictObject({
  peers: settings.peers.optional(),
  run: settings.run.optional(),
  compute: z.record(z.string(), z.unknown()).optional(),
  links: z.record(z.string(), z.unknown()).optional(),
  churn: z.record(z.string(), z.unknown()).nullable().optional(),
  faults: z.record(z.string(), z.unknown()).nullable().optional(),
  attack: z.record(z.string(), z.unknown()).nullable().optional(),
  privacy: z.record(z.string(), z.unknown()).nullable().optional(),
  mixing: z.record(z.string(), z.unknown()).optional(),
  fedavg: z.record(z.string(), z.unknown()).nullable().optional(),
  test: settings.test.nullable().optional(),
  environment: settings.environment.optional(),
})

export type Changes = z.infer<typeof changes>

export const settingsSchema = z.strictObject({
  peers: settings.peers.default(8),
  run: settings.run.default({}),
  compute: settings.compute,
  links: settings.links,
  churn: settings.churn.nullish(),
  faults: settings.faults.nullish(),
  attack: settings.attack.nullish(),
  privacy: settings.privacy.nullish(),
  mixing: settings.mixing.optional(),
  fedavg: settings.fedavg.nullish(),
  test: settings.test.nullish(),
  environment: settings.environment.optional(),
})

const candidates = z.array(changes).min(1).max(64)

const arm = z.strictObject({
  name,
  ...changes.shape,
  /** Candidates for `tuning`, instead of the shared ones. Every arm must have the same number. */
  candidates: candidates.optional(),
})

export const experimentSchema = z.strictObject({
  name,
  /** The question, in one sentence. The report begins with its answer. */
  question: prose(300),
  /** What is compared, and how. */
  description: prose(2000).optional(),
  /** A shell command that trains one site, in place of a built-in model. It runs in the folder of the experiment's file. */
  command: prose(4000).optional(),
  /** The folder for the `command`, data and recorded runs, if that is not the folder of the experiment's file. */
  folder: path().optional(),
  /** Settings with priority over those of every arm, each written as after `--set`. */
  set: z
    .array(
      z
        .string()
        .regex(/^[^=\s]+=/)
        .register(keyDocumentation, { description: 'A setting.', form: 'key=value' }),
    )
    .max(1000)
    .optional(),
  /** What the answer compares. By default time to target if there is a target, else loss at equal tokens. */
  measure: prose(100).optional(),
  /** Which way the metric that `measure` names is better. By default higher, unless it is named like an error. */
  better: z.enum(['higher', 'lower']).optional(),
  /** A condition with two of its labels. The answer then compares each arm under the second with itself under the first. */
  across: z.record(name, z.tuple([name, name])).optional(),
  /** The arm with which the others are compared. @default the first */
  baseline: name.optional(),
  /** Non-inferiority margin in nats per token, declared before the runs. */
  margin: z.number().gt(0).max(10).optional(),
  /** What the measured model is to reach: a value of the metric that `measure` names, or else a loss. A mapping says which. */
  target: z.union([z.number(), z.record(name, z.number())]).optional(),
  /** A simulated cell ends at the first measurement that reaches the target. Its schedule stays that of the whole run. */
  stopAtTarget: z.boolean().optional(),
  /**
   * The number of seeds, counted from 1, or a list of them. Every arm has the same seeds, because differences are
   * paired.
   */
  seeds: z.union([z.int().min(1).max(1000), z.array(z.int().min(0)).min(1).max(1000)]).default(5),
  /** Measurements over a run, spread evenly over its tokens. */
  samples: z.int().min(1).max(10_000).default(20),
  /** Virtual seconds after which a cell ends in any case. */
  timeLimit: z.number().gt(0).max(1e9).default(100_000),
  /** Runs every cell with real processes and again in virtual time, and compares the two. */
  fidelity: z
    .strictObject({
      /** Largest relative difference that counts as equal. @default 0.15 */
      tolerance: z.number().gt(0).max(10).default(0.15),
    })
    .optional(),
  /** Compares each arm's candidates on a separate seed, with equal budgets. */
  tuning: z
    .strictObject({
      seed: z.int().min(0).default(1_000_000),
      /** The candidates for every arm that has none of its own. */
      candidates: candidates.optional(),
    })
    .optional(),
  ...changes.shape,
  arms: z.array(arm).min(1).max(100),
  /** Dimension -> label -> changed settings. Every arm runs under every combination. */
  conditions: z.record(name, z.record(name, changes)).default({}),
})

/** An experiment as its file has it: see docs/reference/experiments.md. */
export type ExperimentFile = z.input<typeof experimentSchema>

export type ExperimentDefinition = z.infer<typeof experimentSchema>
