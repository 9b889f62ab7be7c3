import { join } from 'node:path'
import * as z from 'zod'
import { sha256Of } from '../../core/bytes/sha256.ts'
import { MurmurError } from '../../core/errors.ts'
import { layoutAligned } from '../../core/model/aligned-layout.ts'
import { layoutEvenly, layoutParameters, type ParameterLayout } from '../../core/model/layout.ts'
import { FORMAT_VERSIONS, parseStored } from '../../core/stored-formats.ts'
import { BOUND_BLOCK } from '../../exchange/compression/codec.ts'
import { earlierListTexts } from '../../run/migrations/tensor-list.ts'
import { runId } from '../../run/specification/run-id.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { rulesOf } from '../member/rules.ts'
import type { ExternalModel } from './external-trainer.ts'

const MAX_TENSORS = 65_536
const MAX_SAMPLE = 64

const name = z.string().min(1).max(512)
const shape = z.array(z.int().min(1)).max(16)
const role = z.enum(['trained', 'statistic', 'constant']).optional()
const sample = z.array(z.number()).max(MAX_SAMPLE)
const meanings = z.array(z.string()).optional()

/**
 * The factor by which statistics are held in the parameter vector. Every rule that judges a partner goes by norms of
 * that vector. At this scale a variance of 1e20 adds nothing to them, while a mean of values above 1e-14 is the same to
 * the bit.
 */
const STATISTIC_SCALE = 2 ** -80

export const tensorListSchema = z.object({
  tensors: z
    .array(z.object({ name, shape, part: name.optional(), role }))
    .min(1)
    .max(MAX_TENSORS)
    .refine(tensors => new Set(tensors.map(({ name }) => name)).size === tensors.length, 'a name occurs twice'),
  constants: z.record(name, sample).default({}),
  fixed: z.record(name, z.object({ shape, sample, data: z.string().optional() })).optional(),
  labels: meanings,
  features: meanings,
  tokens: meanings,
  chatTemplate: z.string().max(64).optional(),
  settings: z.record(name, z.union([z.string().max(256), z.number(), z.boolean(), z.null()])).optional(),
  unsaved: z.record(name, z.object({ shape, sample })).optional(),
  /** The settings of a built-in run's base, as the built-in engine spells them. */
  baseSettings: z.record(name, z.unknown()).optional(),
})

/** A run's tensors in the order of its parameter vector. Joiners fetch it, because it is too long for the specification. */
export type TensorList = z.output<typeof tensorListSchema>

type ListedModel = ExternalModel & Pick<TensorList, 'baseSettings'>

/**
 * Encodes a model's list of tensors as JSON. Its hash names the model in the specification of a run that a user's own
 * loop starts.
 * @throws MurmurError `MODEL_INVALID`
 */
export function encodeTensorList(model: ListedModel): Uint8Array {
  return Buffer.from(JSON.stringify({ version: FORMAT_VERSIONS.tensors, ...listOf(model) }))
}

/**
 * Returns the encoded list that has a run's hash, or undefined if the run is of another model.
 * @throws MurmurError `MODEL_INVALID`
 */
export function pinnedTensorList(model: ExternalModel, sha256: string): Uint8Array | undefined {
  const contents = [encodeTensorList(model), ...earlierListTexts(listOf(model)).map(text => Buffer.from(text))]
  return contents.find(content => sha256Of(content) === sha256)
}

function listOf(model: ListedModel): TensorList {
  const { constants, fixed, labels, features, tokens, chatTemplate, settings, unsaved, baseSettings } = model
  const { data, error } = tensorListSchema.safeParse({
    tensors: averagedTensors(model),
    constants,
    fixed,
    labels,
    features,
    tokens,
    chatTemplate,
    settings,
    unsaved,
    baseSettings,
  })
  if (data) return data
  throw new MurmurError({ code: 'MODEL_INVALID', message: `Cannot average these tensors: ${z.prettifyError(error)}` })
}

export const averagedTensors = ({ tensors }: ExternalModel): ExternalModel['tensors'] =>
  tensors.filter(({ role }) => role !== 'constant')

const hasRoles = ({ tensors }: ExternalModel): boolean => tensors.some(({ role }) => role)

/** Decodes a list of tensors, or returns undefined if it is damaged. @throws MurmurError `FORMAT_TOO_NEW` */
export function decodeTensorList(content: Uint8Array, from: string): TensorList | undefined {
  return tensorListSchema.safeParse(parseStored('tensors', from, new TextDecoder().decode(content))).data
}

/** Describes a built-in LoRA adapter as the model that an external trainer must have to join its run. */
export function adapterModelOf(
  { tensors }: ParameterLayout,
  { alpha, rank }: { alpha: number; rank: number },
): ExternalModel {
  const layers = tensors.flatMap(({ name }) => /^.+(?=\.lora_A\.)/.exec(name) ?? [])
  return { tensors, constants: Object.fromEntries(layers.map(layer => [`${layer}.scaling`, [alpha / rank]])) }
}

/** Returns the layout of the run's parameter vector, with its shards, for a list of tensors. */
export function layoutOfList(list: TensorList, { model, shards, averaging }: RunSpecification): ParameterLayout {
  const specs = list.tensors.map(({ part = 'model', role, ...tensor }) => ({
    ...tensor,
    part,
    statistic: role === 'statistic',
    frozen: model.kind === 'adapter' && model.frozenA === true && tensor.name.includes('.lora_A.'),
  }))
  if (model.kind !== 'external') return layoutParameters(specs, shards)
  if (!hasRoles(list)) return layoutEvenly(specs, shards)
  // A sum of integers would round scaled statistics to zero, and top-k would never choose them.
  const needsTrueValues =
    rulesOf({ averaging }).isMasked ||
    ('compressor' in averaging && ['top-k', 'powersgd'].includes(averaging.compressor))
  return layoutAligned(specs, { shards, block: BOUND_BLOCK, statisticScale: needsTrueValues ? 1 : STATISTIC_SCALE })
}

/** Returns the path at which a run directory stores the list. */
export const listPath = (root: string, specification: RunSpecification): string =>
  join(root, `tensors-${runId(specification)}.json`)
