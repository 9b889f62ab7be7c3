// Every default that depends on another setting or on a fact stands in the table below. Constant ones stand beside their settings.
import { transformerOf } from '../../compute/models/registry.ts'
import { createOptimizer } from '../../compute/optim/registry.ts'
import { createSchedule } from '../../compute/optim/schedule.ts'
import { type AlgorithmFacts, defaultAveraging } from './default-algorithm.ts'
import { defaultRate, longestWarmup, rateOfLength, stepsOfImages } from './default-rate.ts'
import { LEAST_STEPS, leastStepsOfLora, stepsOfEpochs } from './epoch-steps.ts'
import { hasFrozenA, PRIVATE_MOMENTUM, PRIVATE_RUN, PRIVATE_TIMEOUT, privateRate } from './private-defaults.ts'
import { runFeatures } from './run-features.ts'
import { DEFAULT_STEPS, type RunSpecification } from './schema.ts'
import { obstacleToPacing, obstacleToWholeModel, siteSettings, trainsTogether } from './sites.ts'
import { isUnset, settingAt } from './unset-keys.ts'

/**
 * The runs in the directory. A default that has changed since their release retains its former value, so that the same
 * command resumes them.
 */
type Stored = readonly RunSpecification[]

/** What defaults depend on, by the stage at which it becomes known. */
export interface Facts {
  /** The user's file and flags have been read. */
  file?: {
    isFineTuning?: boolean | undefined
    /** Whether the command has `--privacy`. */
    isPrivate?: boolean | undefined
    /** The files of `--data`. */
    data?: readonly string[] | undefined
    /** Whether to use the defaults that an experiment's file was written for, so that its results stay comparable. */
    keepsFormer?: boolean | undefined
  }
  /** The founder's data has been found. */
  data?: { hasSites: boolean }
  /** The founder's data has been opened, for a run with `epochs`. An example has `tokens` on average. */
  size?: { tokens: number; epochSteps: number; stored?: Stored | undefined }
  /** The founder's examples have been counted, for a run with `epochs`. */
  count?: { epochs: number | 'auto'; epochSteps: number; stored?: Stored | undefined }
  /** The run is about to get its id. */
  start?: AlgorithmFacts & { stored?: Stored | undefined }
}

export type DefaultRule = {
  [Stage in keyof Facts]-?: {
    stage: Stage
    key: string
    /**
     * Returns the key's default, or undefined to leave the key as it is. A rule sees what the rules before it have set.
     */
    value(run: RunSpecification, facts: NonNullable<Facts[Stage]>): unknown
    /** Whether the rule may set its key. @default the user has left the key unset */
    isOpen?(run: RunSpecification): boolean
  }
}[keyof Facts]

/** The learning rate of an adapter, whatever the size of its base: docs/reference/fine-tuning.md#settings. */
const ADAPTER_RATE = 0.001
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
/** The averaging weight under `fragments`, with which two sites meet in the middle in one exchange. */
const FRAGMENT_WEIGHT = 0.5

/**
 * The bounds of the default batch in pipeline stages. Such a fine-tuning has at most two batches under way. These must
 * hold what ordinary links, of 100 Mb/s and 25 ms, carry during a round trip through all stages. Little data gets a
 * smaller batch, so that an epoch has enough steps.
 */
const STAGED_BATCH = { tokensPerStage: 640, leastEpochSteps: 32 }

const when = <T>(condition: unknown, value: T): T | undefined => (condition ? value : undefined)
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

function leastSteps(run: RunSpecification, { epochSteps, stored = [] }: NonNullable<Facts['count']>): number {
  const hadUsual = stored.some(({ base, steps, sites }) => base && steps === LEAST_STEPS && !sites?.leastSteps)
  const isShort = runFeatures(run).lora && !hasFrozenA(run.model) && !hadUsual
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

/** Whether an earlier release began the directory's run without the pooled second moment, perhaps before there were `sites`. */
function beganUnpooled(
  { averaging }: RunSpecification,
  { stored = [], trained = [] }: NonNullable<Facts['start']>,
): boolean {
  const earlier = [...stored.filter(canPool), ...trained.filter(({ sites }) => !sites)]
  return earlier.some(each => each.averaging.algorithm === averaging.algorithm && !('secondMoment' in each.averaging))
}

/** Whether a release up to 0.7.0 began the directory's run in stages. */
const hadFormerStages = (runs: Stored): boolean => runs.some(run => run.stages && run.staleness === undefined)

/** Returns a batch size that fills the pipeline of a new fine-tuning in stages: see `STAGED_BATCH`. */
function batchOfStages(
  run: RunSpecification,
  { tokens, epochSteps, stored = [] }: NonNullable<Facts['size']>,
): number | undefined {
  if (!run.base || !run.stages || hadFormerStages(stored)) return undefined
  const filling = Math.ceil((STAGED_BATCH.tokensPerStage * run.stages) / tokens)
  return Math.max(run.batch, Math.min(filling, Math.floor((run.batch * epochSteps) / STAGED_BATCH.leastEpochSteps)))
}

/** Returns a rule that gives new runs in stages a setting. */
function ofNewStages(key: string, value: (run: RunSpecification) => unknown): DefaultRule {
  return {
    stage: 'start',
    key,
    value: (run, { stored = [], trained = [] }) =>
      when(run.stages && !hadFormerStages([...stored, ...trained]), value(run)),
  }
}

/**
 * Returns a rule that gives new runs of these algorithms their paper's setting. Secure runs are exempt: masked groups
 * need a least size, which a grid does not ensure.
 */
function asInPaper(key: string, value: unknown, algorithms: readonly string[]): DefaultRule {
  return {
    stage: 'start',
    key,
    value: (run, { stored = [], trained = [] }) => {
      const { algorithm } = run.averaging
      const hadOther = [...stored, ...trained].some(
        each => each.averaging.algorithm === algorithm && settingAt(each, key) !== value,
      )
      return when(algorithms.includes(algorithm) && !runFeatures(run).secure && !hadOther, value)
    },
  }
}

/** An algorithm with a paper's name follows that paper. Up to release 0.7.0, these clipped their partners or drew random groups. */
export const PAPER_DEFAULTS: readonly DefaultRule[] = [
  asInPaper('averaging.aggregation', 'mean', ['choco', 'noloco', 'easgd', 'sparta', 'push-sum']),
  asInPaper('averaging.grid', true, ['moshpit']),
]

/** The table of defaults, whose rules apply in this order. */
export const DEFAULTS: readonly DefaultRule[] = [
  // Fine-tuning. A context of 0 is filled in from the base.
  { stage: 'file', key: 'model.context', value: (_, { isFineTuning }) => when(isFineTuning, 0) },
  { stage: 'file', key: 'data.partitions', value: (_, { isFineTuning }) => when(isFineTuning, 1) },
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
    value: ({ model }, { isFineTuning }) => when(isFineTuning, hasFrozenA(model) ? PRIVATE_RUN.batch : 4),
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
  {
    stage: 'file',
    key: 'averaging.timeout',
    value: ({ model, averaging }) =>
      when(model.kind === 'adapter' && 'timeout' in averaging, hasFrozenA(model) ? PRIVATE_TIMEOUT : ADAPTER_TIMEOUT),
  },

  // The optimizer and its schedule.
  {
    stage: 'file',
    key: 'optimizer.learningRate',
    value: (run, { keepsFormer }) => {
      const transformer = transformerOf(run.model)
      return transformer ? defaultRate(transformer, run) : (rateOfAdapter(run) ?? when(!keepsFormer, fittedRate(run)))
    },
  },
  {
    stage: 'file',
    key: 'optimizer.beta1',
    value: ({ model, optimizer }) => when(hasFrozenA(model) && optimizer.kind !== 'sgd', PRIVATE_MOMENTUM),
  },
  {
    stage: 'file',
    key: 'schedule.warmup',
    value: (run, { keepsFormer }) =>
      run.time === undefined
        ? (fittedWarmup(run, run.steps ?? when(!keepsFormer, stepsOfImages(run))) ?? constantWarmup(run))
        : Math.min(constantWarmup(run), TIMED_WARMUP),
  },

  {
    stage: 'data',
    key: 'sites',
    isOpen: ({ sites }) => !sites,
    value: (run, { hasSites }) => when(hasSites && !obstacleToPacing(run), siteSettings.parse({})),
  },

  { stage: 'size', key: 'batch', value: batchOfStages },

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

  // Up to release 0.7.0, these two did not follow the length of an `mlp`, `cnn` or custom model's run.
  {
    stage: 'start',
    key: 'optimizer.learningRate',
    value: (run, { stored = [] }) => {
      const rate = constantRate(run)
      const hadIt = stored.some(each => each.optimizer.learningRate === rate && (fittedRate(each) ?? rate) !== rate)
      return when(hadIt && fittedRate(run), rate)
    },
  },
  {
    stage: 'start',
    key: 'schedule.warmup',
    value: (run, { stored = [] }) => {
      const warmup = constantWarmup(run)
      const hadIt = stored.some(each => stepsOfImages(each) && each.schedule.warmup === warmup)
      return when(hadIt && stepsOfImages(run), warmup)
    },
  },

  // Stages.
  ofNewStages('activations', () => 'int6'),
  ofNewStages('staleness', ({ activations }) => (activations === 'float32' ? 0 : 'auto')),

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
  ...PAPER_DEFAULTS,
  {
    stage: 'start',
    key: 'averaging.every',
    value: ({ averaging }, { trained = [] }) => {
      const last = trained.at(-1)?.averaging
      return when(
        averaging.algorithm === 'fragments' && (last?.algorithm !== 'fragments' || last.every === 'auto'),
        'auto',
      )
    },
  },
  {
    stage: 'start',
    key: 'averaging.weight',
    value: ({ averaging }, { stored = [], trained = [] }) => {
      const hadOther = [...stored, ...trained].some(
        each => each.averaging.algorithm === 'fragments' && each.averaging.weight !== FRAGMENT_WEIGHT,
      )
      return when(averaging.algorithm === 'fragments' && !hadOther, FRAGMENT_WEIGHT)
    },
  },
  {
    stage: 'start',
    key: 'averaging.secondMoment',
    value: (run, facts) => when(canPool(run) && !beganUnpooled(run, facts), 'pooled'),
  },
]
