import * as z from 'zod'
import type { RotaryScaling } from '../../../compute/models/rotary-scaling.ts'
import { YARN_TURNS } from '../../../compute/models/rotary-tables.ts'
import { type Fields, readFields, refuseUnknown } from '../../read-fields.ts'
import type { Config } from '../architecture.ts'
import type { LlamaConfig } from './settings.ts'

const positive = z.number().positive()
const parameters = z.record(z.string(), z.unknown()).nullish()

/** The keys for RoPE. transformers 4 has `rope_scaling` beside the others; version 5 has all in `rope_parameters`. */
const outerSchema = z.object({
  rope_scaling: parameters,
  rope_parameters: parameters,
  rope_theta: positive.nullish(),
  partial_rotary_factor: positive.nullish(),
  max_position_embeddings: z.int(),
  original_max_position_embeddings: z.int().nullish(),
})

const schemas = {
  default: z.object({ factor: positive.optional() }),
  linear: z.object({ factor: positive }),
  llama3: z.object({ factor: positive, low_freq_factor: positive, high_freq_factor: positive }),
  yarn: z.object({
    factor: positive,
    beta_fast: z.literal(YARN_TURNS.fast).optional(),
    beta_slow: z.literal(YARN_TURNS.slow).optional(),
    truncate: z.literal(true).optional(),
    finetuned: z.boolean().optional(),
  }),
  longrope: z.object({
    short_factor: z.array(positive),
    long_factor: z.array(positive),
    factor: positive.optional(),
    attention_factor: positive.optional(),
  }),
}

type RopeType = keyof typeof schemas

/**
 * Reads the RoPE settings of a config.json.
 * @throws MurmurError `CHECKPOINT_INVALID` naming a scaling, or a key of one, that is not computed
 */
export function readRope(
  config: Fields,
  headSize: number,
  mayBePartial: boolean,
): Pick<LlamaConfig, 'rotaryBase' | 'rotarySize' | 'rotaryScaling'> {
  const outer = readFields(outerSchema, config)
  const key = outer.rope_scaling ? 'rope_scaling' : 'rope_parameters'
  const { type = 'default', ...inner } = Object.fromEntries(
    Object.entries(outer[key] ?? {}).filter(([, value]) => value !== null),
  )
  const inherited = {
    rope_type: type,
    rope_theta: outer.rope_theta,
    partial_rotary_factor: outer.partial_rotary_factor ?? 1,
  }
  const fields = {
    ...config,
    prefix: `${config.prefix ?? ''}${outer[key] ? `${key}.` : ''}`,
    values: { ...inherited, ...inner },
  }
  const common = z.object({
    rope_type: z.enum(Object.keys(schemas) as RopeType[]),
    rope_theta: positive,
    partial_rotary_factor: mayBePartial ? positive.max(1) : z.literal(1),
    original_max_position_embeddings: z.int().default(outer.max_position_embeddings),
  })
  const read = readFields(common, fields)
  refuseUnknown(fields, name => name in common.shape || name in schemas[read.rope_type].shape)
  const originalContext = outer.original_max_position_embeddings ?? read.original_max_position_embeddings
  return {
    rotaryBase: read.rope_theta,
    rotarySize: Math.floor(headSize * read.partial_rotary_factor),
    rotaryScaling: readScaling(read.rope_type, fields, originalContext, outer.max_position_embeddings),
  }
}

function readScaling(
  type: RopeType,
  fields: Fields,
  originalContext: number,
  context: number,
): RotaryScaling | undefined {
  switch (type) {
    case 'default':
      return undefined
    case 'linear':
      return { type, ...readFields(schemas.linear, fields) }
    case 'yarn':
      return { type, factor: readFields(schemas.yarn, fields).factor, originalContext }
    case 'llama3': {
      const { factor, low_freq_factor: low, high_freq_factor: high } = readFields(schemas.llama3, fields)
      return { type, factor, originalContext, low, high }
    }
    case 'longrope': {
      const read = readFields(schemas.longrope, fields)
      const factor = Math.max(1, read.factor ?? context / originalContext)
      const amplitude = read.attention_factor ?? Math.sqrt(1 + Math.log(factor) / Math.log(originalContext))
      return { type, originalContext, short: read.short_factor, long: read.long_factor, amplitude }
    }
  }
}

/** The value of `rope_scaling`. */
export function writeScaling({
  rotaryScaling: scaling,
  context,
  declaredContext = context,
}: LlamaConfig): Config | null {
  if (!scaling) return null
  return {
    rope_type: scaling.type,
    factor: scaling.type === 'longrope' ? declaredContext / scaling.originalContext : scaling.factor,
    ...(scaling.type !== 'linear' && { original_max_position_embeddings: scaling.originalContext }),
    ...(scaling.type === 'llama3' && { low_freq_factor: scaling.low, high_freq_factor: scaling.high }),
    ...(scaling.type === 'longrope' && {
      short_factor: scaling.short,
      long_factor: scaling.long,
      attention_factor: scaling.amplitude,
    }),
  }
}
