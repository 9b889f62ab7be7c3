import { dirname, join } from 'node:path'
import * as z from 'zod'
import { readEditedFile } from '../../compute/data/files/read-edited-file.ts'
import { createModel, type ModelConfig } from '../../compute/models/registry.ts'
import { type Architecture, type Config, type Shapes, valueIn } from '../architectures/architecture.ts'
import { architectureWith } from '../architectures/architectures.ts'
import { invalidCheckpoint } from './safetensors.ts'

/** The model that weights are of. */
export interface DescribedModel {
  /** Some are guesses where nothing but the tensors describes the model. */
  settings: ModelConfig
  vocabulary: number
  /** Name of its token embedding. */
  embedding: string
  /** Settings that no shape shows, as far as they are known. */
  hidden: Config
}

/**
 * Read from the tensors' shapes, and from the specification in a checkpoint's metadata or the `config.json` beside the file. Undefined for
 * weights that are of no architecture of transformers.
 * @throws MurmurError `CHECKPOINT_INVALID` for a model that murmur would compute differently
 */
export async function describeModel(
  path: string,
  metadata: Readonly<Record<string, string>>,
  shapes: Shapes,
): Promise<DescribedModel | undefined> {
  const architecture = architectureWith(shapes)
  const known: Config = architecture ? await knownSettings(path, metadata, architecture) : {}
  const settings = architecture?.settingsOf(shapes, known)
  if (!architecture || !settings) return undefined
  const hidden = Object.entries(known).filter(([key]) => architecture.hidden.includes(key))
  const { embedding } = architecture
  return { settings, vocabulary: shapes.get(embedding)![0]!, embedding, hidden: Object.fromEntries(hidden) }
}

const ownSchema = z.object({ model: createModel.settings })

async function knownSettings(
  path: string,
  { specification }: Readonly<Record<string, string>>,
  { fixed, read }: Architecture,
): Promise<Partial<ModelConfig>> {
  if (specification !== undefined) return parsed(ownSchema, specification)?.model ?? {}
  const text = await readEditedFile(join(dirname(path), 'config.json')).catch(() => undefined)
  const config = text && parsed(z.record(z.string(), z.unknown()), text)
  if (!config) return {}
  const problem = unsupportedSetting(fixed, config)
  if (problem) throw invalidCheckpoint(path, problem)
  return read(config)
}

/** Describes the first setting of a config.json that differs from the only value supported. */
export function unsupportedSetting(fixed: Config, config: Config): string | undefined {
  for (const [key, expected] of Object.entries(fixed)) {
    const found = valueIn(config, key) ?? expected
    if (found !== expected) return madeWith(key, found, expected)
  }
  return undefined
}

function parsed<T>(schema: z.ZodType<T>, text: string): T | undefined {
  try {
    return schema.parse(JSON.parse(text))
  } catch {
    return undefined // of something else: the check of the tensors reports what does not fit
  }
}

export const madeWith = (key: string, found: unknown, expected: unknown): string =>
  `it was made with ${key} ${shown(found)}, expected ${shown(expected)}`

const written = (value: unknown): string => (typeof value === 'string' ? value : JSON.stringify(value))

const shown = (value: unknown): string => written(value).slice(0, 100)

/** The end of a sentence: the settings that weights fit. */
export function fittingSettings(model: DescribedModel | undefined): string {
  if (!model) return ''
  const settings = Object.entries(model.settings).map(([key, value]) => `${key}: ${written(value)}`)
  return `; it fits model: {${settings.join(', ')}} and a tokenizer of ${model.vocabulary} tokens`
}
