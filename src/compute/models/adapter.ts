import * as tf from '@tensorflow/tfjs-core'
import * as z from 'zod'
import { MurmurError } from '../../core/errors.ts'
import { configurable } from '../../core/settings/configurable.ts'
import { count, keyDocumentation, settings } from '../../core/settings/setting.ts'
import { classifier } from './classifier.ts'
import { normal, zeros } from './initialize.ts'
import { adapterNames } from './low-rank.ts'
import type { ModelParameter, ModelPart, NamedTensors, SequenceModel } from './model.ts'
import type { BaseModel, ModelInit } from './model-kind.ts'
import { promptParameter } from './prompt-parameter.ts'
import { promptedParts } from './soft-prompt.ts'

const HU = 'Hu et al. 2021, LoRA, arXiv:2106.09685'
const LESTER = 'Lester et al. 2021, prompt tuning, arXiv:2104.08691'

const LORA_DEFAULTS = { rank: 8, alpha: 16, targets: [] }

const options = settings(
  {
    description: 'A LoRA adapter or soft prompt on the frozen `base`. Short form: `adapter: {rank: 8}`.',
    source: HU,
  },
  {
    rank: count(1024).default(LORA_DEFAULTS.rank).register(keyDocumentation, {
      description: 'LoRA rank. Traffic between peers grows in proportion.',
      unit: 'units',
      source: HU,
    }),
    alpha: z.number().gt(0).max(65_536).default(LORA_DEFAULTS.alpha).register(keyDocumentation, {
      description: 'LoRA alpha: the update is scaled by `alpha / rank`.',
      source: HU,
    }),
    targets: z.array(z.string().min(1).max(100)).max(100).default(LORA_DEFAULTS.targets).register(keyDocumentation, {
      description: 'LoRA target modules, such as `q_proj` and `v_proj`. Empty: all linear layers in the blocks.',
      source: 'Dettmers et al. 2023, QLoRA, arXiv:2305.14314, section 4',
    }),
    context: z.int().min(0).max(65_536).default(64).register(keyDocumentation, {
      description:
        'Maximum sequence length. 0, as with `--base`: 128 for text; 2048 for examples, or more if they need it.',
      unit: 'tokens',
    }),
    frozenA: z
      .union([z.boolean(), z.number().gt(0)])
      .optional()
      .register(keyDocumentation, {
        description: 'Trains only B, with the defaults of `--privacy`. A number is the standard deviation of A.',
        form: 'true, false or a number > 0',
        source: 'Sun et al. 2024, FFA-LoRA, arXiv:2403.12313',
      }),
    expert: z.boolean().optional().register(keyDocumentation, {
      description: 'Gives each site a pinned expert: a second LoRA of the same rank, which stays at the site.',
      source: 'docs/guides/experts.md',
    }),
    expertRate: z.number().gt(0).max(10).optional().register(keyDocumentation, {
      description:
        "The expert's learning rate, as a multiple of the shared adapter's. New runs get 2, or 1 with `frozenA`.",
      source: 'docs/internals/decisions/measured-defaults.md',
    }),
    expertDelay: z.number().min(0).max(0.5).optional().register(keyDocumentation, {
      description:
        'The share of the run at whose start the expert is left out, up to two epochs or 200 steps. New runs get 0.25, unless they set `skipExpertEvery`.',
      source: 'docs/internals/decisions/measured-defaults.md',
    }),
    skipExpertEvery: z
      .int()
      .min(0)
      .max(1000)
      .refine(every => every !== 1, '0, or at least 2')
      .optional()
      .register(keyDocumentation, {
        description: 'One step in this many leaves the expert out; 0: none. New runs get 8.',
        unit: 'steps',
        source: 'docs/internals/decisions/measured-defaults.md',
      }),
    virtualTokens: count(1024).optional().register(keyDocumentation, {
      description: 'Prompt tuning instead of LoRA: trains this many embeddings before each sequence.',
      unit: 'tokens',
      source: LESTER,
    }),
    initText: z.string().min(1).max(10_000).optional().register(keyDocumentation, {
      description: 'The virtual tokens start as this text, repeated or cut to fit. Left out: as random common tokens.',
      source: LESTER,
    }),
  },
).superRefine((given, context) => {
  const refuse = (key: keyof typeof given, message: string): void =>
    context.addIssue({ code: 'custom', path: [key], message, params: { value: given[key] } })
  // These may stand beside `expert: false`, because a round that turns experts off inherits them from the one before.
  for (const key of ['expertRate', 'expertDelay', 'skipExpertEvery'] as const) {
    if (given[key] !== undefined && given.expert === undefined) refuse(key, 'left out without `expert`')
  }
  if (given.virtualTokens === undefined) {
    if (given.initText !== undefined) refuse('initText', 'left out without `virtualTokens`')
    return
  }
  if (given.frozenA) refuse('frozenA', 'left out, as prompt tuning has no LoRA matrices')
  // A stored specification has these defaults filled in.
  for (const key of ['rank', 'alpha', 'targets'] as const) {
    if (String(given[key]) !== String(LORA_DEFAULTS[key]))
      refuse(key, 'left out, as prompt tuning has no LoRA matrices')
  }
})

export type AdapterSettings = z.output<typeof options>

/**
 * A part of a model with an adapter. Its `parameters` are the adapter's; `run` also reads the frozen ones of `base`.
 */
export interface AdaptedPart extends ModelPart {
  readonly base: ModelPart
  /** The number of soft prompt positions in front of each sequence of its output. @default 0 */
  readonly virtualTokens?: number
}

export interface AdaptedModel extends SequenceModel {
  readonly parts: readonly AdaptedPart[]
}

/** The model kind `adapter`: a LoRA adapter or a soft prompt that fine-tunes a frozen base. */
export const adapterModel = Object.assign(
  configurable(options, given => ({ base, initTokens }: ModelInit): AdaptedModel => {
    if (base && given.virtualTokens) return promptTuned(base, given.virtualTokens, given.context, initTokens)
    if (base) return adapted(base, given)
    throw new MurmurError({ code: 'SPECIFICATION_INVALID', message: 'Expected a `base` for the adapter, got none' })
  }),
  { data: 'text' as const },
)

/**
 * Returns the model of `base` with low-rank matrices beside its own, which are all that is trained (Hu et al. 2021,
 * arXiv:2106.09685). B is zero at first, so training starts from the base.
 */
function adapted(
  { model, memory }: BaseModel,
  { rank, alpha, targets, context, frozenA }: AdapterSettings,
): AdaptedModel {
  if (context > model.context) throw unfit(`\`context\` to be at most ${model.context}`, context)
  const layers = adaptedLayers(model, targets)
  const scaled = (p: NamedTensors): NamedTensors => ({
    ...p,
    ...Object.fromEntries(layers.filter(({ b }) => b in p).map(({ b }) => [b, tf.mul(p[b]!, alpha / rank)])),
    ...(frozenA && Object.fromEntries(layers.filter(({ a }) => a in p).map(({ a }) => [a, withoutGradient(p[a]!)]))),
  })
  const parameters = layers.flatMap(({ a, b, inputs, outputs, part }) => [
    {
      name: a,
      part,
      shape: [rank, inputs],
      initialize: normal(typeof frozenA === 'number' ? frozenA : 1 / Math.sqrt(inputs)),
      ...(frozenA && { frozen: true }),
    },
    { name: b, part, shape: [outputs, rank], initialize: zeros },
  ])
  return {
    context,
    vocabulary: model.vocabulary,
    frozen: memory,
    parameters,
    parts: (model.parts ?? []).map(base => ({
      base,
      name: base.name,
      signature: base.signature,
      parameters: parameters.filter(({ part }) => part === base.name),
      input: { ...base.input, shape: base.input.shape.with(0, context) },
      run: (p, ...rest) => base.run(scaled(p), ...rest),
    })),
    inputs: batchSize => model.inputs(batchSize).map(input => ({ ...input, shape: [batchSize, context] })),
    tokens: batchSize => batchSize * context,
    loss: (p, batch) => model.loss(scaled(p), batch),
    evaluate: (p, batch) => model.evaluate(scaled(p), batch),
    logits: (p, tokens, packing) => model.logits(scaled(p), tokens, packing),
  }
}

const withoutGradient = (x: tf.Tensor): tf.Tensor =>
  tf.customGrad(() => ({ value: tf.clone(x), gradFunc: () => tf.zerosLike(x) }))(x)

/** Returns the model of `base` behind a soft prompt, which is all that is trained. */
function promptTuned(
  base: BaseModel,
  virtualTokens: number,
  context: number,
  initTokens: ModelInit['initTokens'],
): AdaptedModel {
  const { parts: frozen = [], vocabulary, context: longest } = base.model
  if (context + virtualTokens > longest)
    throw unfit(`\`context\` and \`virtualTokens\` to add up to at most ${longest}`, `${context} + ${virtualTokens}`)
  const parts = promptedParts(frozen, virtualTokens).map(
    ({ name, signature, input, run }, i): AdaptedPart => ({
      base: frozen[i]!,
      name,
      signature,
      run,
      parameters: i === 0 ? [promptParameter(base, virtualTokens, initTokens)] : [],
      input: { ...input, shape: input.shape.with(0, i === 0 ? context : virtualTokens + context) },
      virtualTokens: i === frozen.length - 1 ? 0 : virtualTokens,
    }),
  )
  return { ...classifier({ parts, targets: [context] }), parts, context, vocabulary, frozen: base.memory }
}

/** A layer of the base whose product gets an adapter. */
export interface AdaptedLayer {
  /** Names of the adapter's matrices. */
  a: string
  b: string
  /** The name of the base's own matrix. */
  weight: string
  inputs: number
  outputs: number
  /** Whether the base's matrix is stored as [inputs, outputs], and not as [outputs, inputs]. */
  isInputsFirst: boolean
  part: string
}

/**
 * Returns the base's linear layers that `targets` names, or all of them if it is empty.
 * @throws MurmurError `SPECIFICATION_INVALID` if the base has no such matrices
 */
export function adaptedLayers(
  { parameters }: { parameters: readonly ModelParameter[] },
  targets: readonly string[],
): AdaptedLayer[] {
  const dense = parameters.flatMap(({ name, shape, part, inputsAxis }) => {
    if (inputsAxis === undefined) return []
    const layer = name.replace(/\.weight$/, '')
    const [a, b] = adapterNames(layer)
    const [inputs, outputs] = [shape[inputsAxis]!, shape[1 - inputsAxis]!]
    return [
      { target: layer.split('.').at(-1)!, a, b, weight: name, inputs, outputs, isInputsFirst: inputsAxis === 0, part },
    ]
  })
  const known = new Set(dense.map(({ target }) => target))
  const strange = targets.find(target => !known.has(target))
  if (strange !== undefined) throw unfit(`\`targets\` to be among ${[...known].join(', ')}`, strange)
  return dense.filter(({ target }) => targets.length === 0 || targets.includes(target))
}

function unfit(expected: string, value: unknown): MurmurError {
  return new MurmurError({
    code: 'SPECIFICATION_INVALID',
    message: `Expected the adapter's ${expected}, as its base has, got ${value}`,
    details: { value },
  })
}
