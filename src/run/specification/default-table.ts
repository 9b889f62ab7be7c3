// Every default that depends on another setting or on a fact stands in the table below. Constant ones stand beside their settings.
import { CORPUS_PARTITIONS } from '../../compute/data/partitions/peer-partition.ts'
import { defaultCopyShare, SHARED_UNITS } from '../../compute/models/expert-settings.ts'
import { hasSiteExperts, mixtureOf, transformerOf } from '../../compute/models/registry.ts'
import { moments } from '../../compute/optim/adamw.ts'
import { createOptimizer } from '../../compute/optim/registry.ts'
import { createSchedule } from '../../compute/optim/schedule.ts'
import { defaultAveraging, hasDeadline } from './default-algorithm.ts'
import { defaultRate, longestWarmup, rateOfLength, stepsOfImages, tuningRate } from './default-rate.ts'
import { type DefaultRule, type Facts, when } from './default-rule.ts'
import { LEAST_STEPS, leastStepsOfLora, stepsOfEpochs } from './epoch-steps.ts'
import { hasFrozenA, PRIVATE_MOMENTUM, PRIVATE_RUN, PRIVATE_TIMEOUT, privateRate } from './private-defaults.ts'
import { runFeatures } from './run-features.ts'
import { DEFAULT_STEPS, type RunSpecification } from './schema.ts'
import { obstacleToPacing, obstacleToWholeModel, siteSettings, trainsTogether } from './sites.ts'
import { STAGE_COUNT_DEFAULTS, STAGE_DEFAULTS, STAGE_SIZE_DEFAULTS, TUNING_BATCH } from './stage-defaults.ts'
import { isUnset } from './unset-keys.ts'

/** The learning rate of an adapter, whatever the size of its base: docs/reference/fine-tuning.md#settings. */
const ADAPTER_RATE = 0.001
/** Adam's first decay where `lagsWithMomentum`: docs/internals/decisions/measured-defaults.md#training. */
const SHORT_MOMENTUM = 0.5
/** The highest learning rate at which that decay has been measured. */
const SHORT_MOMENTUM_RATE = 0.003
/** The learning rate of a soft prompt, which has to move as far as embeddings lie apart. */
const PROMPT_RATE = 0.01
/** Seconds for an exchange of adapters: it waits for a step on both sides, which takes long with a large base. */
const ADAPTER_TIMEOUT = 120
/**
 * The feed-forward units of a Llama, as a multiple of its width. With half as many heads for keys and values as for
 * queries, it is then as large as a GPT.
 */
const INNER_BY_WIDTH = 3
/** The warm-up of a run with `time`, in steps. A slow site may make only a few dozen before the deadline. */
const TIMED_WARMUP = 4
/**
 * A site's expert is left out for this first share of the run and then of one step in `skipEvery`, and its higher
 * `rate` makes up for that:
 * docs/internals/decisions/measured-defaults.md#experts.
 */
const EXPERT = { delay: 0.25, skipEvery: 8, rate: 2 }

const always = (): boolean => true

const hasLength = (run: RunSpecification): boolean => (run.steps ?? run.tokens ?? run.epochs ?? run.time) !== undefined
const constantRate = ({ optimizer: { kind } }: RunSpecification): number =>
  createOptimizer.settings.parse({ kind }).learningRate
const constantWarmup = ({ schedule: { kind } }: RunSpecification): number =>
  createSchedule.settings.parse({ kind }).warmup

/** Returns the rate of an `mlp`, `cnn` or custom model, if the run's number of steps is known. */
function fittedRate(run: RunSpecification): number | undefined {
  const steps = run.steps ?? stepsOfImages(run)
  if (!['mlp', 'cnn', 'module'].includes(run.model.kind) || run.optimizer.kind === 'sgd') return undefined
  return steps === undefined ? undefined : rateOfLength(constantRate(run), steps)
}

function fittedWarmup(run: RunSpecification, steps: number | undefined): number | undefined {
  return steps === undefined ? undefined : Math.min(constantWarmup(run), longestWarmup(run.optimizer, steps))
}

function rateOfAdapter({ model, optimizer, steps }: RunSpecification): number | undefined {
  if (model.kind !== 'adapter' || optimizer.kind === 'sgd') return undefined
  return hasFrozenA(model) ? privateRate(steps) : model.virtualTokens ? PROMPT_RATE : ADAPTER_RATE
}

function rateOf(run: RunSpecification): number | undefined {
  const transformer = transformerOf(run.model)
  return transformer ? defaultRate(transformer, run) : (rateOfAdapter(run) ?? fittedRate(run))
}

/** Whether the run's rate is the one for trained weights, which those from scratch never equal. */
export const hasTuningRate = (run: RunSpecification): boolean => run.optimizer.learningRate === tuningRate(run)

function leastSteps(run: RunSpecification, { epochSteps }: NonNullable<Facts['count']>): number {
  const isShort = runFeatures(run).lora && !hasFrozenA(run.model)
  return run.sites?.leastSteps ?? (isShort ? leastStepsOfLora(epochSteps) : LEAST_STEPS)
}

/**
 * Whether the second moments of the sites' optimizers can stand for one pooled batch. That takes sites that stay in
 * step, and each of which computes every tensor's gradient on its own batch: a later stage or an expert serves several
 * sites at once.
 */
function canPool(run: RunSpecification): boolean {
  const hasKey = run.averaging.algorithm === 'pairwise' || run.averaging.algorithm === 'fragments'
  const isWhole = !obstacleToWholeModel(run) && !runFeatures(run).mixture
  return hasKey && trainsTogether(run) && isWhole && run.optimizer.kind !== 'sgd'
}

/**
 * Whether the usual momentum would cost a run its learning. It delays a change that `sparse` delays again, which shows
 * from about ten sites on. Less of it is known to help only an adapter at an ordinary rate, in a run that waits for its
 * links, as one with a deadline or a fixed period does not.
 */
function lagsWithMomentum(run: RunSpecification): boolean {
  const { lora, siteExperts, sgd } = runFeatures(run)
  const { averaging, optimizer } = run
  const isPaced =
    averaging.algorithm === 'sparse' && averaging.every === 'auto' && trainsTogether(run) && !hasDeadline(run)
  return isPaced && lora === true && !siteExperts && !sgd && optimizer.learningRate <= SHORT_MOMENTUM_RATE
}

/** Returns a rule that gives these algorithms their paper's setting, so that a paper's name means that paper. */
function asInPaper(key: string, value: unknown, algorithms: readonly string[]): DefaultRule {
  return { stage: 'start', key, value: run => when(algorithms.includes(run.averaging.algorithm), value) }
}

/** The averaging weight under `fragments`, with which two sites meet in the middle in one exchange. */
const FRAGMENT_WEIGHT = 0.5

const isFragments = ({ averaging }: RunSpecification): boolean => averaging.algorithm === 'fragments'

/** The table of defaults, whose rules apply in this order. */
export const DEFAULTS: readonly DefaultRule[] = [
  // Fine-tuning. A context of 0 is filled in from the base.
  { stage: 'file', key: 'model.context', value: (_, { isFineTuning }) => when(isFineTuning, 0) },
  { stage: 'file', key: 'data.partitions', value: (_, { isFineTuning }) => (isFineTuning ? 1 : CORPUS_PARTITIONS) },
  // The run names the founder's files, so that a joiner without --data is told to bring some.
  { stage: 'file', key: 'data.paths', value: (_, { isFineTuning, data }) => when(isFineTuning, data) },
  {
    stage: 'file',
    key: 'model.frozenA',
    value: (run, { isFineTuning, isPrivate }) => when(isFineTuning && isPrivate && runFeatures(run).lora, true),
  },
  {
    stage: 'file',
    key: 'batch',
    value: ({ model }, { isFineTuning }) => when(isFineTuning, hasFrozenA(model) ? PRIVATE_RUN.batch : TUNING_BATCH),
  },
  {
    stage: 'file',
    key: 'checkpoint.every',
    value: ({ model }, { isFineTuning }) => when(isFineTuning, hasFrozenA(model) ? PRIVATE_RUN.checkpoint.every : 50),
  },
  {
    stage: 'file',
    key: 'evaluation.batches',
    value: ({ model }, { isFineTuning }) => when(isFineTuning && hasFrozenA(model), PRIVATE_RUN.evaluation.batches),
  },

  // The length. A user's own loop ends by itself.
  { stage: 'file', key: 'epochs', value: (run, { isFineTuning }) => when(isFineTuning && !hasLength(run), 'auto') },
  { stage: 'file', key: 'steps', value: run => when(!hasLength(run) && run.model.kind !== 'external', DEFAULT_STEPS) },

  // What follows from the model.
  {
    stage: 'file',
    key: 'data.tokenizer',
    value: ({ data, base, teacher }) => {
      const file = (base ?? teacher)?.file
      return when(file && data.kind === 'text', { kind: 'file', file })
    },
  },
  {
    stage: 'file',
    key: 'model.inner',
    value: ({ model }) => (model.kind === 'llama' ? INNER_BY_WIDTH * model.width : undefined),
  },
  { stage: 'file', key: 'model.shared', value: ({ model }) => when(mixtureOf(model), SHARED_UNITS) },
  {
    stage: 'file',
    key: 'model.feedback',
    value: run => {
      const { mixture, copies, sgd } = runFeatures(run)
      return when(mixture, copies && !sgd)
    },
  },
  {
    stage: 'file',
    key: 'model.copyShare',
    value: ({ model }) => {
      const mixture = mixtureOf(model)
      return mixture?.copyEvery ? defaultCopyShare(mixture) : undefined
    },
  },
  {
    stage: 'file',
    key: 'averaging.timeout',
    value: ({ model, averaging }) =>
      when(model.kind === 'adapter' && 'timeout' in averaging, hasFrozenA(model) ? PRIVATE_TIMEOUT : ADAPTER_TIMEOUT),
  },

  // The optimizer and its schedule.
  { stage: 'file', key: 'optimizer.learningRate', value: rateOf },
  {
    stage: 'file',
    key: 'optimizer.beta1',
    // Naming the usual value too keeps it out of the file of `murmur init`, where it would bar a later rule.
    value: ({ model, optimizer }) =>
      when(optimizer.kind !== 'sgd', hasFrozenA(model) ? PRIVATE_MOMENTUM : moments.beta1.parse(undefined)),
  },
  {
    stage: 'file',
    key: 'schedule.warmup',
    value: run =>
      run.time === undefined
        ? (fittedWarmup(run, run.steps ?? stepsOfImages(run)) ?? constantWarmup(run))
        : Math.min(constantWarmup(run), TIMED_WARMUP),
  },

  {
    stage: 'weights',
    key: 'optimizer.learningRate',
    value: (run, { isPretrained }) => when(isPretrained, tuningRate(run)),
  },

  // Another `partition` than `iid` asks for a corpus to be cut.
  {
    stage: 'data',
    key: 'data.partitions',
    value: ({ data }, { isUnshared }) => when(isUnshared && data.partition === 'iid', 1),
  },
  // With `tokens`, the partitions stand for the number of peers, and so decide each one's steps.
  {
    stage: 'data',
    key: 'optimizer.learningRate',
    value: run => when(run.tokens !== undefined && !hasTuningRate(run), rateOf(run)),
  },
  { stage: 'data', key: 'schedule.warmup', value: run => fittedWarmup(run, stepsOfImages(run)) },
  {
    stage: 'data',
    key: 'sites',
    isOpen: ({ sites }) => !sites,
    value: (run, { hasSites }) => when(hasSites && !obstacleToPacing(run), siteSettings.parse({})),
  },

  ...STAGE_SIZE_DEFAULTS,

  // `epochs` becomes `steps`, and stays under `sites` for larger sites to lengthen the run.
  {
    stage: 'count',
    key: 'steps',
    isOpen: always,
    value: (run, facts) => stepsOfEpochs(facts.epochs, facts.epochSteps, leastSteps(run, facts)),
  },
  { stage: 'count', key: 'sites.epochs', isOpen: trainsTogether, value: (_, { epochs }) => epochs },
  {
    stage: 'count',
    key: 'sites.leastSteps',
    isOpen: trainsTogether,
    value: (run, facts) => when(facts.epochs === 'auto' && run.steps! < LEAST_STEPS, leastSteps(run, facts)),
  },
  ...STAGE_COUNT_DEFAULTS,
  // A stored run that is given `--epochs` does not say what was unset, so these two rules go by the value.
  {
    stage: 'count',
    key: 'schedule.warmup',
    isOpen: run => run.schedule.warmup === constantWarmup(run),
    value: run => fittedWarmup(run, run.steps),
  },
  {
    stage: 'count',
    key: 'optimizer.learningRate',
    isOpen: ({ model, optimizer }) => hasFrozenA(model) && optimizer.learningRate === privateRate(),
    value: ({ steps }) => privateRate(steps),
  },
  { stage: 'count', key: 'optimizer.learningRate', value: fittedRate },

  ...STAGE_DEFAULTS,
  {
    stage: 'start',
    key: 'model.expertDelay',
    value: ({ model }) => when(hasSiteExperts(model) && model.skipExpertEvery === undefined, EXPERT.delay),
  },
  { stage: 'start', key: 'model.skipExpertEvery', value: run => when(hasSiteExperts(run.model), EXPERT.skipEvery) },
  // Under privacy a higher rate would also multiply the expert's noise, which no other site averages out.
  {
    stage: 'start',
    key: 'model.expertRate',
    value: run => when(hasSiteExperts(run.model) && !hasFrozenA(run.model), EXPERT.rate),
  },

  // Averaging. A privacy budget is laid out for the founder's steps, so a larger site must not lengthen a run that sums its noise.
  {
    stage: 'start',
    key: 'sites',
    isOpen: run => run.sites !== undefined && isUnset(run, 'averaging'),
    value: (run, facts) => {
      const averaging = defaultAveraging(run, facts)
      const { epochs: _, leastSteps: __, ...fixed } = run.sites!
      return when(averaging?.algorithm === 'all-reduce' && !averaging.secure, fixed)
    },
  },
  { stage: 'start', key: 'averaging', value: defaultAveraging },
  { stage: 'start', key: 'optimizer.beta1', value: run => when(lagsWithMomentum(run), SHORT_MOMENTUM) },
  asInPaper('averaging.aggregation', 'mean', ['choco', 'noloco', 'easgd', 'sparta', 'push-sum']),
  asInPaper('averaging.grid', true, ['moshpit']),
  { stage: 'start', key: 'averaging.every', value: run => when(isFragments(run), 'auto') },
  { stage: 'start', key: 'averaging.weight', value: run => when(isFragments(run), FRAGMENT_WEIGHT) },
  { stage: 'start', key: 'averaging.secondMoment', value: run => when(canPool(run), 'pooled') },
]
