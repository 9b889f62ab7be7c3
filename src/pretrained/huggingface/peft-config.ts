import { existsSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import * as z from 'zod'
import type { MurmurError } from '../../core/errors.ts'
import { invalidModel } from '../invalid-model.ts'
import { readFields } from '../read-fields.ts'
import { readJson } from './read-json.ts'
import { INDEX } from './weight-files.ts'

export const PEFT_CONFIG = 'adapter_config.json'
export const PEFT_WEIGHTS = 'adapter_model.safetensors'

/**
 * Whether a folder is a PEFT adapter. One that also holds the merged model counts as that model, which needs no base.
 */
export const holdsPeft = (has: (file: string) => boolean): boolean =>
  has(PEFT_CONFIG) && !has('model.safetensors') && !has(INDEX)

/** Returns the folder of the PEFT adapter that a path means, which may also name one of its files. */
export function peftFolderOf(path: string): string | undefined {
  if (/^adapter_(model|config)\.\w+$/.test(basename(path)) && existsSync(join(dirname(path), PEFT_CONFIG)))
    return dirname(path)
  return holdsPeft(file => existsSync(join(path, file))) ? path : undefined
}

const schema = z.object({
  peft_type: z.string(),
  task_type: z.literal('CAUSAL_LM').nullish(),
  base_model_name_or_path: z.string().nullish(),
  revision: z.string().nullish(),
  r: z.int().min(1).max(1024).default(8),
  lora_alpha: z.number().gt(0).default(8),
  use_rslora: z.boolean().nullish(),
  bias: z.string().default('none'),
  init_lora_weights: z.union([z.boolean(), z.string()]).default(true),
  num_virtual_tokens: z.int().min(1).max(1024).optional(),
})

export type PeftConfig = z.output<typeof schema>

/** The settings that can be ignored, because they only concern training or the stored tensors show them. */
const HARMLESS =
  /^(auto_mapping|inference_mode|fan_in_fan_out|(target|exclude)_modules|layers_(to_transform|pattern)|(eva|runtime)_config|ensure_weight_tying|tokenizer_kwargs|unsloth_\w+)$/

/** The values of `init_lora_weights` that leave the base as it is. Others, such as PiSSA, change its weights. */
const PLAIN_INITIALIZATIONS = ['true', 'false', 'gaussian', 'eva', 'orthogonal', 'mica', 'nora']

export const unsupportedPeft = (path: string, what: string): MurmurError =>
  invalidModel(
    path,
    `this PEFT adapter uses ${what}, which murmur does not compute. If PEFT's merge_and_unload() can merge it into its base, use that model`,
  )

/**
 * Reads an adapter's adapter_config.json, and refuses anything but plain LoRA and prompt tuning.
 * @param name the adapter's name, for messages
 * @throws MurmurError `CHECKPOINT_INVALID` naming what is not computed; `STORAGE_FAILED`
 */
export async function readPeftConfig(folder: string, name = folder): Promise<PeftConfig> {
  const values = await readJson(folder, PEFT_CONFIG)
  const config = readFields(schema, { path: name, prefix: "the PEFT adapter's ", values })
  const { peft_type, bias, init_lora_weights } = config
  const quoted = (text: string | boolean): string => JSON.stringify(String(text).slice(0, 60))
  // PEFT gains variants with every release. Each is switched on by a flag, a list or a configuration of its own.
  const isOn = (value: unknown): boolean => value === true || (value instanceof Object && Object.keys(value).length > 0)
  const variant = Object.keys(values).find(key => !(key in schema.shape) && !HARMLESS.test(key) && isOn(values[key]))
  const unsupported = [
    !['LORA', 'PROMPT_TUNING'].includes(peft_type) && `the method ${quoted(peft_type)}`,
    bias !== 'none' && `trained biases (bias ${quoted(bias)})`,
    !PLAIN_INITIALIZATIONS.includes(String(init_lora_weights).toLowerCase()) &&
      `a changed base (init_lora_weights ${quoted(init_lora_weights)})`,
    variant && (variant === 'use_dora' ? 'DoRA (use_dora)' : quoted(variant)),
  ].find(Boolean)
  if (unsupported) throw unsupportedPeft(name, unsupported)
  return config
}

/** Checks that an adapter has its weights in safetensors. @throws MurmurError `CHECKPOINT_INVALID` */
export function requirePeftWeights(name: string, has: (file: string) => boolean): void {
  if (has(PEFT_WEIGHTS)) return
  const hint = has('adapter_model.bin') ? '; adapter_model.bin is a pickle, so load it with PEFT and save it again' : ''
  throw invalidModel(name, `this PEFT adapter has no ${PEFT_WEIGHTS}${hint}`)
}
