import { MurmurError } from '../../core/errors.ts'
import type { ParameterLayout } from '../../core/model/layout.ts'
import type { TrainerSpan } from '../../core/vectors/parameters.ts'
import { elements } from '../../pretrained/huggingface/safetensors.ts'
import type { ExternalModel } from './external-trainer.ts'

/** The relative difference up to which two samples agree. Rounding to bfloat16 changes a value by up to 0.4%. */
const TOLERANCE = 0.01

/** Returns a PEFT model under the tensor names that murmur gives to a LoRA adapter. */
export function withAdapterNames({ tensors, constants = {}, settings = {} }: ExternalModel): ExternalModel {
  const rename = (name: string): string =>
    name.replace(/^(base_model\.model\.)?(transformer\.)?/, '').replace(/(\.lora_[AB])\.[^.]+(\.weight)$/, '$1$2')
  return {
    tensors: tensors.map(tensor => ({ ...tensor, name: rename(tensor.name) })),
    constants: Object.fromEntries(Object.entries(constants).map(([name, values]) => [rename(name), values])),
    settings: Object.fromEntries(Object.entries(settings).map(([name, value]) => [rename(name), value])),
  }
}

/**
 * Finds the run's tensors by name in a trainer, which may have them in another order.
 * @throws MurmurError `MODEL_MISMATCH` with the first tensor that differs
 */
export function matchTensors(run: ParameterLayout, { tensors }: ExternalModel): TrainerSpan[] {
  const unmatched = new Map<string, { shape: readonly number[]; own: number }>()
  let end = 0
  for (const { name, shape } of tensors) {
    unmatched.set(name, { shape, own: end })
    end += elements(shape)
  }
  const spans: TrainerSpan[] = []
  for (const { name, shape, offset, length, scale } of run.tensors) {
    const found = unmatched.get(name)
    if (!found)
      throw mismatch(name, `[${shape.join(', ')}] is trained in the run, but missing, local, frozen or tied here`)
    requireShape(name, found.shape, shape)
    unmatched.delete(name)
    const last = spans.at(-1)
    if (last && last.own + last.length === found.own && last.offset + last.length === offset && last.scale === scale)
      last.length += length
    else spans.push({ offset, own: found.own, length, ...(scale && { scale }) })
  }
  const extra = tensors.find(({ name, role }) => role !== 'constant' && unmatched.has(name))
  if (extra) throw mismatch(extra.name, 'is trained here, but not in the run')
  return spans
}

/**
 * Checks that the constants which both the run and this trainer name, such as samples of frozen weights, agree.
 * @throws MurmurError `MODEL_MISMATCH` with the first constant that differs
 */
export function requireSameConstants(run: ExternalModel, own: ExternalModel): void {
  const here = new Map(Object.entries(own.constants ?? {}))
  for (const [name, expected] of Object.entries(run.constants ?? {})) {
    const found = here.get(name)
    if (!found || isClose(found, expected)) continue
    const values = expected.length === 1 ? `is ${found[0]} here and ${expected[0]} in the run` : undefined
    const remedy = 'load the same weights at every site, or set the same seed before the model is built'
    throw mismatch(name, values ?? `is frozen, so it does not travel, and its values are not the run's: ${remedy}`)
  }
}

/**
 * Returns, by name, the data to copy into those of the run's fixed tensors that this trainer has too.
 * @throws MurmurError `MODEL_MISMATCH` with the first one that differs and cannot be copied
 */
export function matchFixed(run: ExternalModel, own: ExternalModel): Record<string, string> {
  const here = new Map(Object.entries(own.fixed ?? {}))
  const copies = Object.entries(run.fixed ?? {}).flatMap(([name, { shape, sample, data }]) => {
    const found = here.get(name)
    if (!found) return []
    requireShape(name, found.shape, shape)
    if (data !== undefined) return [[name, data] as const]
    if (isClose(found.sample, sample)) return []
    throw mismatch(name, "is a constant that does not travel, and its values are not the run's")
  })
  return Object.fromEntries(copies)
}

/**
 * Compares what outputs and inputs mean.
 * @returns warnings about what only one side declares
 * @throws MurmurError `MODEL_MISMATCH` with the first name that differs
 */
export function matchMeanings(run: ExternalModel, own: ExternalModel): string[] {
  return (['labels', 'features'] as const).flatMap(key => {
    const expected = run[key]
    const found = own[key]
    if (!expected && !found) return []
    if (!expected || !found)
      return `Only ${found ? 'this site' : 'the run'} declares its ${key}, so their order cannot be checked: pass \`${key}\` at every site`
    const at = firstDifference(found, expected)
    if (at < 0) return []
    const order = expected.slice(0, SHOWN).map(quoted).join(', ') + (expected.length > SHOWN ? ', ...' : '')
    throw mismatch(
      `${key}[${at}]`,
      `is ${quoted(found[at])} here and ${quoted(expected[at])} in the run, whose order is ${order}`,
    )
  })
}

/**
 * Compares what the rows of the embeddings mean.
 * @returns a warning if only one side declares its tokens
 * @throws MurmurError `MODEL_MISMATCH` with the first token that differs
 */
export function matchTokens({ tokens: expected }: ExternalModel, { tokens: found }: ExternalModel): string[] {
  if (!expected && !found) return []
  if (!expected || !found)
    return [
      found
        ? 'The run began without declaring its tokenizer, so check yourself that all sites have the same tokens and ids'
        : "Only the run declares its tokenizer, so this site's tokens cannot be checked: pass `tokenizer`",
    ]
  const at = firstDifference(found, expected)
  if (at < 0) return []
  throw mismatch(
    `token ${at}`,
    `is ${quoted(found[at])} here and ${quoted(expected[at])} in the run: use the same tokenizer at every site, and add tokens in the same order`,
  )
}

/**
 * Compares tokens as `matchTokens` does, in a run whose tokens are those of its base. Only the ids that both sides have
 * are compared, because transformers appends tokens to some bases as it loads them.
 * @throws MurmurError `MODEL_MISMATCH`
 */
export function matchBaseTokens(run: ExternalModel, own: ExternalModel): string[] {
  if (!run.tokens) return []
  const common = Math.min(run.tokens.length, own.tokens?.length ?? 0)
  if (common === 1) return [] // a checksum stands for a vocabulary that is too large
  return matchTokens({ ...run, tokens: run.tokens.slice(0, common) }, { ...own, tokens: own.tokens?.slice(0, common) })
}

export const templatesDiffer = (run: ExternalModel, own: ExternalModel): boolean =>
  Boolean(run.tokens && own.tokens) && run.chatTemplate !== own.chatTemplate

const firstDifference = (found: readonly string[], expected: readonly string[]): number =>
  (found.length > expected.length ? found : expected).findIndex((_, i) => found[i] !== expected[i])

/** The most names that an error message lists. */
const SHOWN = 12

const quoted = (name: string | undefined): string =>
  name === undefined ? 'missing' : `"${name.slice(0, 80).replaceAll(/\p{C}/gu, '?')}"`

/** Returns a value that may come from a peer as text for a message. */
export const shown = (value: unknown): string => JSON.stringify(value).slice(0, 120).replaceAll(/\p{C}/gu, '?')

export function isClose(found: readonly number[], expected: readonly number[]): boolean {
  return Math.hypot(...expected.map((value, i) => value - (found[i] ?? 0))) <= TOLERANCE * Math.hypot(...expected)
}

function requireShape(name: string, found: readonly number[], expected: readonly number[]): void {
  if (found.join() !== expected.join())
    throw mismatch(name, `has shape [${found.join(', ')}] here and [${expected.join(', ')}] in the run`)
}

export function mismatch(tensor: string, problem: string): MurmurError {
  const message = `This model differs from the run's: ${tensor} ${problem}`
  return new MurmurError({ code: 'MODEL_MISMATCH', message, details: { tensor } })
}
