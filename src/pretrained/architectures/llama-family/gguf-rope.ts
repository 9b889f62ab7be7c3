import * as z from 'zod'
import type { RotaryScaling } from '../../../compute/models/rotary-scaling.ts'
import { wavelengthFactors, YARN_TURNS } from '../../../compute/models/rotary-tables.ts'
import type { StoredValues } from '../../gguf/header-bytes.ts'
import { ROPE_TENSORS, type StoredSettings, type Vectors } from '../../gguf/stored-model.ts'
import { invalidModel } from '../../invalid-model.ts'
import { type Fields, readFields } from '../../read-fields.ts'
import type { Family } from './family.ts'
import type { LlamaConfig } from './settings.ts'

export const scalingSchema = z.object({
  // llama.cpp takes a factor without a type as linear, and a factor of 0 as none.
  'rope.scaling.type': z.enum(['none', 'linear', 'yarn', 'longrope']).default('linear'),
  'rope.scaling.factor': z.number().optional(),
  'rope.scale_linear': z.number().optional(),
  'rope.scaling.original_context_length': z.int().optional(),
  'rope.scaling.attn_factor': z.number().default(1),
  'rope.scaling.finetuned': z.boolean().optional(),
  'rope.scaling.yarn_beta_fast': z.literal(YARN_TURNS.fast).optional(),
  'rope.scaling.yarn_beta_slow': z.literal(YARN_TURNS.slow).optional(),
})

/**
 * Reads the RoPE scaling of a GGUF file.
 * @throws MurmurError `CHECKPOINT_INVALID` for scalings that are combined or incomplete
 */
export function readScaling(
  fields: Fields,
  vectors: Vectors,
  { context, rotaryBase }: LlamaConfig,
): RotaryScaling | undefined {
  const read = readFields(scalingSchema, fields)
  const {
    'rope.scaling.type': type,
    'rope.scaling.attn_factor': amplitude,
    'rope.scaling.original_context_length': originalContext = context,
  } = read
  const factor = (type !== 'none' && (read['rope.scaling.factor'] ?? read['rope.scale_linear'])) || 1
  const { [ROPE_TENSORS.all]: all, [ROPE_TENSORS.short]: short, [ROPE_TENSORS.long]: long } = vectors
  const found = [...Object.keys(vectors), ...(factor === 1 ? [] : ['rope.scaling.factor'])]
  if (found.length !== (short && long ? 2 : Number(all !== undefined || factor !== 1))) {
    throw invalidModel(fields.path, `expected one complete RoPE scaling, found ${found.join(' and ')}`)
  }
  if (short && long) return { type: 'longrope', originalContext, short, long, amplitude }
  readFields(z.object({ 'rope.scaling.attn_factor': z.literal(1).optional() }), fields)
  if (all)
    return asLlama3(all, rotaryBase) ?? { type: 'longrope', originalContext: context, short: all, long: all, amplitude }
  if (factor === 1) return undefined
  return type === 'yarn' ? { type, factor, originalContext } : { type: 'linear', factor }
}

/**
 * Recovers the arguments of Llama 3's scaling, which config.json needs, from its results, which are all that GGUF
 * holds.
 */
function asLlama3(factors: readonly number[], base: number): RotaryScaling | undefined {
  const usual = { type: 'llama3', factor: factors.at(-1) ?? 1, low: 1, high: 4 } as const
  return Array.from({ length: 20 }, (_, power) => ({ ...usual, originalContext: 2 ** power })).find(scaling =>
    wavelengthFactors(scaling, base, factors.length).every((factor, i) => Math.abs(factor / factors[i]! - 1) < 1e-5),
  )
}

export function writeScaling(
  { gguf }: Family,
  { rotaryScaling: scaling, rotaryBase }: LlamaConfig,
  pairs: number,
): StoredSettings {
  if (!scaling) return { values: {} }
  const values: StoredValues = {
    'rope.scaling.type': { type: 'string', value: scaling.type },
    ...(scaling.type !== 'linear' && {
      'rope.scaling.original_context_length': { type: 'uint32', value: scaling.originalContext },
    }),
    ...(scaling.type === 'longrope'
      ? { 'rope.scaling.attn_factor': { type: 'float32', value: scaling.amplitude } }
      : { 'rope.scaling.factor': { type: 'float32', value: scaling.factor } }),
  }
  if (scaling.type === 'linear' || scaling.type === 'yarn') return { values }
  if (!gguf.ropeTensors?.includes(scaling.type)) return { values: {} }
  return scaling.type === 'llama3'
    ? { values: {}, vectors: { [ROPE_TENSORS.all]: wavelengthFactors(scaling, rotaryBase, pairs) } }
    : { values, vectors: { [ROPE_TENSORS.long]: scaling.long, [ROPE_TENSORS.short]: scaling.short } }
}
