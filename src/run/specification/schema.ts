import * as z from 'zod'
import { openData } from '../../compute/data/registry.ts'
import { distillationSettings } from '../../compute/models/distillation-settings.ts'
import { createModel, dataKindOf, mostSlices, transformerOf } from '../../compute/models/registry.ts'
import { createSchedule } from '../../compute/optim/schedule.ts'
import { UPDATE_KEYS } from '../../compute/optim/update-settings.ts'
import { algorithmsWith, traitsOf } from '../../core/combinations/algorithms.ts'
import { conflictsOf } from '../../core/combinations/conflicts.ts'
import { isMapping } from '../../core/settings/merge.ts'
import { valueAt } from '../../core/settings/problems.ts'
import { count, keyDocumentation, seconds } from '../../core/settings/setting.ts'
import { createAverager } from '../../exchange/algorithms/registry.ts'
import { expectedScope, heartbeatScope } from './heartbeat-scope.ts'
import { baseFile, modelFileSettings } from './model-file-settings.ts'
import { runFeatures } from './run-features.ts'
import { epochCount, obstacleToPacing, obstacleToWholeModel, siteSettings } from './sites.ts'
import type { Choices } from './unset-keys.ts'

/** The most bytes of a specification, as a file and on the wire. */
export const MAXIMUM_BYTES = 64 * 1024

export const MOST_ANCESTORS = 64

const heartbeat = z.strictObject({
  interval: seconds().default(1).register(keyDocumentation, {
    description: 'Time between heartbeats; the default grows with the swarm.',
    unit: 'seconds',
  }),
  timeout: seconds().default(5).register(keyDocumentation, {
    description: 'Silence after which a peer counts as lost; at least twice `interval`.',
    unit: 'seconds',
  }),
  scope: heartbeatScope(),
})

const checkpoint = z.strictObject({
  every: count(1_000_000_000)
    .default(200)
    .register(keyDocumentation, { description: 'Time between two checkpoints.', unit: 'local steps' }),
  keep: count(1000).default(2).register(keyDocumentation, {
    description: 'Number of checkpoints to keep. With two, a run survives a damaged one.',
    unit: 'files',
  }),
})

const evaluation = z.strictObject({
  every: count(1_000_000_000).optional().register(keyDocumentation, {
    description:
      'Steps between two validations. By default about 100, adapted to the length of the run and to a tenth of its time.',
    unit: 'local steps',
  }),
  batches: count(10_000).default(8).register(keyDocumentation, {
    description: 'Size of the fixed validation set.',
    unit: 'batches',
  }),
  patience: count(1000).optional().register(keyDocumentation, {
    description: 'Early stopping: all sites end when their joint loss has not improved for this long.',
    unit: 'validations',
  }),
})

const limits = z.strictObject({
  peers: count(65_536).default(256).register(keyDocumentation, {
    description: 'The most peers of the run. Further joiners are refused.',
    unit: 'peers',
  }),
})

const teacher = z.strictObject({
  ...modelFileSettings,
  ...distillationSettings,
  template: z.boolean().optional().register(keyDocumentation, {
    description: "Encodes the data with the teacher's chat template and special tokens. Checkpoints do not keep them.",
  }),
})

/** The length of a run that has neither `steps` nor `tokens`. */
export const DEFAULT_STEPS = 2000

/**
 * The schema of run.yaml, with its keys in the order in which they are documented and written. Every key has a default
 * but those of `images`.
 */
export const specificationSchema = z
  .strictObject({
    name: z
      .string()
      .min(1)
      .max(200)
      .regex(/^[\p{L}\p{N}]\P{Cc}*$/u)
      .default('murmuration')
      .register(keyDocumentation, {
        description: 'Name of the run, and of its default directory.',
        form: 'a letter or digit first, without control characters',
      }),
    seed: z.int().min(0).default(0).register(keyDocumentation, {
      description: 'Random seed for initial parameters, partitions and batches.',
    }),
    model: createModel.settings.prefault({}).register(keyDocumentation, {
      description: 'The model to train. `gpt` needs text, `mlp` and `cnn` need images, a `module` says what it needs.',
    }),
    base: baseFile.optional().register(keyDocumentation, {
      description: 'The frozen pretrained model to fine-tune. Short form: `base: model.gguf`.',
    }),
    teacher: teacher.optional().register(keyDocumentation, {
      description:
        'A larger model with the same tokenizer, to distil into a `gpt` or `llama` (docs/guides/compression.md#distillation). Short form: `teacher: model.gguf`.',
    }),
    quantization: z.enum(['int8', 'int4']).optional().register(keyDocumentation, {
      description:
        'Quantization-aware training of a `gpt` or `llama`: training and validation see the weights as `murmur quantize --weights` will round them. Checkpoints stay float32.',
      source: 'Jacob et al. 2018, arXiv:1712.05877',
    }),
    stages: z.int().min(2).max(64).optional().register(keyDocumentation, {
      description:
        "Pipeline parallelism: splits a `gpt`, a `llama` or an adapter's `base` into this many stages, for models too large for one peer. Each peer hosts one stage, and data stays on the hosts of the first. If left out, every peer has the whole model.",
      unit: 'stages',
      source: 'Huang et al. 2019, GPipe, arXiv:1811.06965; Ryabinin et al. 2023, SWARM, arXiv:2301.11913',
    }),
    stageBlocks: z.array(z.int().min(1).max(1024)).max(64).optional().register(keyDocumentation, {
      description:
        "How many of the `base`'s blocks each stage holds, for devices of unequal memory; `murmur plan` suggests them. If left out, stages take about equal time.",
      unit: 'blocks',
    }),
    activations: z.enum(['int6', 'int8', 'float16', 'float32']).optional().register(keyDocumentation, {
      description:
        'How activations and their gradients travel between `stages`. The default is int6, a rotated code of 6.25 bits a value; float32 is exact.',
    }),
    staleness: z.literal(['auto', 0, 1]).optional().register(keyDocumentation, {
      description:
        'Steps by which the gradients of `stages` may be late. 0 flushes the pipeline at every step; 1 sends the next batch ahead, at predicted weights. The default is `auto`, which is 1 only while links are the limit, or 0 with `activations: float32`.',
      unit: 'steps',
      source: 'Narayanan et al. 2021, PipeDream-2BW, arXiv:2006.09503',
    }),
    slices: z.int().min(2).max(64).optional().register(keyDocumentation, {
      description:
        'Tensor parallelism: splits every layer of a `gpt` or `llama` into this many slices, for peers on a fast local network. Each peer hosts one slice, and data stays on the hosts of the first.',
      unit: 'slices',
      source: 'Shoeybi et al. 2019, Megatron-LM, arXiv:1909.08053',
    }),
    data: openData.settings.prefault({}).register(keyDocumentation, { description: 'The training data.' }),
    batch: count(65_536).default(8).register(keyDocumentation, {
      description: 'Batch size of each peer.',
      unit: 'examples, windows or images',
    }),
    steps: count(1_000_000_000).optional().register(keyDocumentation, {
      description: 'Length of the run, for each peer.',
      unit: 'local steps',
      default: DEFAULT_STEPS,
    }),
    tokens: count(1e15).optional().register(keyDocumentation, {
      description:
        'Length of the run, for all peers together, instead of `steps`: the more peers, the sooner it is over. `20M` is short for 20000000.',
      unit: 'tokens or images',
    }),
    epochs: epochCount().optional().register(keyDocumentation, {
      description:
        'Length of the run, instead of `steps`: passes over the data of the largest site. `auto`, which `--base` implies: 3, but 100 to 2000 steps; LoRA on little data ends after 6 epochs, or 50 steps.',
      unit: 'epochs',
    }),
    time: z.number().min(1).max(1e9).optional().register(keyDocumentation, {
      description:
        'Length of the run, instead of `steps`: all peers train for this long. Also written `90s`, `30m`, `2h` or `7d`.',
      unit: 'seconds',
    }),
    sites: siteSettings.optional().register(keyDocumentation, {
      description:
        'How sites with their own data count (docs/guides/sites.md). New runs on such data have it; without it, peers train freely.',
    }),
    ...UPDATE_KEYS,
    schedule: createSchedule.settings
      .prefault({})
      .register(keyDocumentation, { description: 'The learning-rate schedule.' }),
    shards: z
      .union([z.literal('auto'), count(4096)])
      .default('auto')
      .register(keyDocumentation, {
        description:
          "Number of shards, of about equal size, that are averaged one at a time; at most the model's layers, and at most 128. `auto`: one for every 4 million parameters.",
        unit: 'shards',
      }),
    averaging: createAverager.settings
      .prefault({})
      .register(keyDocumentation, { description: 'The averaging algorithm, its interval and its compression.' }),
    heartbeat: heartbeat.prefault({}).register(keyDocumentation, { description: 'Membership and failure detection.' }),
    checkpoint: checkpoint
      .prefault({})
      .register(keyDocumentation, { description: 'How often checkpoints are written, and how many are kept.' }),
    evaluation: evaluation.prefault({}).register(keyDocumentation, { description: 'How progress is measured.' }),
    limits: limits.prefault({}).register(keyDocumentation, { description: "Limits on a peer's memory use." }),
    round: count(1_000_000).optional().register(keyDocumentation, {
      description:
        'The round to begin or resume. Each trains the result of the one before, with a full budget. Without it, edited or added files begin the next.',
    }),
    origin: z
      .strictObject({
        attempt: z
          .string()
          .regex(/^[0-9a-f]{16}$/)
          .optional()
          .register(keyDocumentation, {
            description:
              'Random, so that a repeated training has another id. Nodes that share a key give it with `--set`.',
            form: '16 hexadecimal digits',
          }),
        model: z
          .string()
          .regex(/^[0-9a-f]{64}$/)
          .optional()
          .register(keyDocumentation, {
            description: 'Hash of the finished model that the round starts from.',
            form: '64 hexadecimal digits',
          }),
        trial: z.boolean().optional().register(keyDocumentation, {
          description: 'Its result counts only once it is adopted.',
        }),
        descent: z
          .array(z.string().regex(/^[0-9a-f]{32}$/))
          .max(MOST_ANCESTORS)
          .optional()
          .register(keyDocumentation, {
            description:
              'After a trial or an undoing: the runs that the model descends from. Empty after `--start-over`.',
          }),
        siteExpert: z.boolean().optional().register(keyDocumentation, {
          description: "It began, without peers, from weights that hold a site's expert.",
        }),
      })
      .optional()
      .register(keyDocumentation, {
        description: 'What a round starts from. Filled in by murmur, and ignored in a file that you start.',
      }),
    ancestors: z
      .array(z.string().regex(/^[0-9a-f]{32}$/))
      .max(MOST_ANCESTORS)
      .optional()
      .register(keyDocumentation, {
        description: 'Ids of the runs before `parent`, for sites that missed a round. Filled in by murmur.',
      }),
    parent: z
      .string()
      .regex(/^[0-9a-f]{32}$/)
      .optional()
      .register(keyDocumentation, {
        description:
          'Id of the run that this one continues. Filled in by murmur, and ignored in a file that you start.',
        form: '32 hexadecimal digits',
      }),
  })
  .superRefine((specification, context) => {
    const { model, base, stages, slices, data, averaging, heartbeat, steps, tokens } = specification
    // `value` may be a default: it is not in what the user wrote, and the message must show it all the same.
    const refuse = (path: string[], value: unknown, expected: string) =>
      context.addIssue({ code: 'custom', path, message: expected, params: { value } })
    const { patience } = specification.evaluation
    const cannotStop = patience && obstacleToWholeModel(specification)
    if (cannotStop) refuse(['evaluation', 'patience'], patience, `left out with ${cannotStop}`)
    if (specification.epochs !== undefined && (steps ?? tokens) !== undefined) {
      refuse(['epochs'], specification.epochs, 'left out where `steps` or `tokens` is given: a run has one length')
    }
    if (steps !== undefined && tokens !== undefined) {
      refuse(['tokens'], tokens, 'left out where `steps` is given: a run has one length')
    }
    const { time, sites } = specification
    if (time !== undefined && (steps ?? tokens ?? specification.epochs) !== undefined)
      refuse(['time'], time, 'left out where `steps`, `tokens` or `epochs` is given: a run has one length')
    if (time !== undefined && (stages ?? slices) !== undefined) refuse(['time'], time, 'left out with stages or slices')
    const obstacle = obstacleToPacing(specification)
    if (sites?.pace === 'together' && obstacle) refuse(['sites', 'pace'], sites.pace, `free with ${obstacle}`)
    if (sites?.weights === 'examples' && (obstacle || sites.pace === 'free' || !traitsOf(averaging).weights))
      refuse(
        ['sites', 'weights'],
        sites.weights,
        `equal, unless sites train together and average with one of ${algorithmsWith('weights')}`,
      )
    const rule = traitsOf(averaging).synchronous && 'aggregation' in averaging ? averaging.aggregation : 'mean'
    if (sites?.weights === 'examples' && traitsOf(averaging).weights && rule !== 'mean')
      refuse(['sites', 'weights'], sites.weights, `equal with ${rule}, which gives each site one vote`)
    for (const { key = 'model', message } of conflictsOf(runFeatures(specification))) {
      const path = key.split('.')
      refuse(path, valueAt(specification, path), message)
    }
    const transformer = transformerOf(model)
    if (transformer) {
      const { layers } = transformer
      if (stages !== undefined && stages > layers + 1) {
        refuse(['stages'], stages, `at most ${layers + 1}, one more than model.layers`)
      }
      const { setting, count } = mostSlices(transformer)
      if (slices !== undefined && slices > count)
        refuse(['slices'], slices, `at most ${count}, as model.${setting} says`)
    }
    const { stageBlocks } = specification
    if (stageBlocks && (base === undefined || stageBlocks.length !== stages))
      refuse(['stageBlocks'], stageBlocks, 'one number for each of the `stages` of a `base`')
    for (const key of ['activations', 'staleness'] as const) {
      if (specification[key] !== undefined && stages === undefined)
        refuse([key], specification[key], 'left out without `stages`')
    }
    if (model.kind === 'adapter' && base === undefined) refuse(['base'], base, 'the pretrained model to fine-tune')
    if (model.kind !== 'adapter' && base !== undefined) refuse(['base'], base, 'left out, as only an `adapter` has one')
    const needed = dataKindOf(model.kind)
    if (needed && data.kind !== needed)
      refuse(['data', 'kind'], data.kind, `${needed}, which model.kind ${model.kind} needs`)
    if (averaging.algorithm === 'all-reduce' && averaging.secure) {
      if (averaging.codec !== 'float32') refuse(['averaging', 'codec'], averaging.codec, 'float32 for a secure average')
      if (averaging.aggregation !== 'mean') {
        refuse(['averaging', 'aggregation'], averaging.aggregation, 'mean for a secure average')
      }
      if (!['none', 'powersgd'].includes(averaging.compressor)) {
        refuse(['averaging', 'compressor'], averaging.compressor, 'left out for a secure average')
      }
    }
    const scope = expectedScope(specification)
    if (scope) refuse(['heartbeat', 'scope'], heartbeat.scope, scope)
    if (heartbeat.timeout < 2 * heartbeat.interval) {
      const expected = `at least twice heartbeat.interval, ${2 * heartbeat.interval}`
      refuse(['heartbeat', 'timeout'], heartbeat.timeout, expected)
    }
  })

/**
 * Writes out what may be said in short: `model: {module: ...}` for `{kind: module, module: ...}`, `tokenizer: gpt2` for
 * `{kind: gpt2}`, `{file: ...}` for `{kind: file, file: ...}`, `base: model.gguf` for `{file: model.gguf}`,
 * `adapter: {...}` for `model: {kind: adapter, ...}`, `tokens: 20M` for 20000000.
 */
export function withoutShorthands(specification: unknown): unknown {
  if (!isMapping(specification)) return specification
  const { adapter, ...rest } = specification
  const { model, data, tokens, base, teacher, averaging } = rest
  return {
    ...rest,
    ...(typeof base === 'string' && { base: { file: base } }),
    ...(typeof teacher === 'string' && { teacher: { file: teacher } }),
    ...(typeof rest.time === 'string' && { time: fullTime(rest.time) }),
    ...(typeof tokens === 'string' && { tokens: fullCount(tokens) }),
    ...(isMapping(model) && 'module' in model && { model: { kind: 'module', ...model } }),
    ...(isMapping(averaging) && 'module' in averaging && { averaging: { algorithm: 'module', ...averaging } }),
    ...(adapter !== undefined && {
      model: isMapping(adapter) ? { kind: 'adapter', ...(isMapping(model) && model), ...adapter } : adapter,
    }),
    ...(isMapping(data) && { data: fullData(data) }),
  }
}

const UNITS: Readonly<Record<string, number>> = { k: 1e3, M: 1e6, G: 1e9, B: 1e9, T: 1e12 }

/** Returns the number of a text such as "1.5M", and any other text as it is. */
function fullCount(text: string): number | string {
  const [, value, unit] = /^(\d+(?:\.\d+)?) ?([kMGBT])$/.exec(text) ?? []
  return value !== undefined && unit !== undefined ? Math.round(Number(value) * UNITS[unit]!) : text
}

const SECONDS: Readonly<Record<string, number>> = { s: 1, m: 60, min: 60, h: 3600, d: 86_400 }

/** Returns the seconds of a text such as "1.5h", and any other text as it is. */
function fullTime(text: string): number | string {
  const [, value, unit] = /^(\d+(?:\.\d+)?) ?(s|m|min|h|d)$/.exec(text) ?? []
  return unit === undefined ? text : Number(value) * SECONDS[unit]!
}

/**
 * Writes out the shorthands of `data`: one path stands for a list, one side for a square, and a number for the class
 * folder of that name.
 */
function fullData(data: Readonly<Record<string, unknown>>): unknown {
  const { tokenizer, paths, size, classes } = data
  return {
    ...data,
    ...('tokenizer' in data && { tokenizer: fullTokenizer(tokenizer) }),
    ...(typeof paths === 'string' && { paths: [paths] }),
    ...(typeof size === 'number' && { size: [size, size] }),
    ...(Array.isArray(classes) && { classes: classes.map(name => (typeof name === 'number' ? `${name}` : name)) }),
  }
}

function fullTokenizer(value: unknown): unknown {
  if (typeof value === 'string') return { kind: value }
  return isMapping(value) && 'file' in value && !('kind' in value) ? { kind: 'file', ...value } : value
}

/** A validated specification with every default filled in. Once it is settled, it has `steps`, `tokens` or `time`, unless its model is external. */
export type RunSpecification = z.output<typeof specificationSchema> & {
  /** What the user has left to defaults that depend on the data, the model's size or the directory. A run that has started has none. */
  choices?: Choices | undefined
}

/** Whether nothing in a specification still depends on the founder's base or data: see `settleRun`. */
export const isSettled = ({ epochs, model }: RunSpecification): boolean =>
  epochs === undefined && !(model.kind === 'adapter' && model.context === 0)
