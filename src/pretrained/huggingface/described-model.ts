import { dirname, join } from 'node:path'
import * as z from 'zod'
import { readEditedFile } from '../../compute/data/files/read-edited-file.ts'
import { createModel, type ModelConfig, transformerOf } from '../../compute/models/registry.ts'
import { parseJson } from '../../core/parse-json.ts'
import { type Config, type Shapes, valueIn } from '../architectures/architecture.ts'
import { architectureNamed, architectureWith } from '../architectures/architectures.ts'
import { invalidCheckpoint } from './safetensors.ts'

/** The model that a file of weights belongs to. */
export interface DescribedModel {
  /** The model's settings. Some are guesses where nothing but the tensors describes the model. */
  settings: ModelConfig
  vocabulary: number
  /** The name of the token embedding. */
  embedding: string
  /** The settings that no shape shows, as far as they are known. */
  hidden: Config
  /**
   * What is added to the stored gains of norms: see `Architecture`. Undefined for bare weights, which do not show it.
   */
  gainOffset: number | undefined
}

/**
 * Works out which model some weights belong to, from the tensors' shapes, and from the specification in a checkpoint's
 * metadata or the `config.json` beside the file. Returns undefined if they fit no known architecture of transformers.
 * @throws MurmurError `CHECKPOINT_INVALID` for a model that murmur would compute differently
 */
export async function describeModel(
  path: string,
  metadata: Readonly<Record<string, string>>,
  shapes: Shapes,
): Promise<DescribedModel | undefined> {
  const { specification } = metadata
  const guess = architectureWith(shapes)
  if (!guess) return undefined
  const config = specification === undefined ? await configBeside(path) : undefined
  const named = config && architectureNamed(config)
  const { embedding, fixed, hidden, gainOffset = 0, read, settingsOf } = named?.kind === guess.kind ? named : guess
  const problem = config && unsupportedSetting(fixed, config)
  if (problem) throw invalidCheckpoint(path, problem)
  // A text that describes something else is ignored, and the check of the tensors reports any misfit.
  const own = ownSchema.safeParse(parseJson(specification ?? '')).data?.model
  const known: Config =
    (config ? read({ path, prefix: 'config.json: ', values: config }) : own && transformerOf(own)) ?? {}
  const settings = settingsOf(shapes, known)
  const isBare = Object.keys(known).length === 0
  return (
    settings && {
      settings,
      vocabulary: shapes.get(embedding)![0]!,
      embedding,
      hidden: Object.fromEntries(isBare ? [] : hidden.map(key => [key, known[key]])),
      gainOffset: isBare ? undefined : gainOffset,
    }
  )
}

const ownSchema = z.object({ model: createModel.settings })

async function configBeside(path: string): Promise<Config | undefined> {
  // Bare weights have no config.json. Their settings are then guessed from the shapes.
  const text = await readEditedFile(join(dirname(path), 'config.json')).catch(() => '')
  return z.record(z.string(), z.unknown()).safeParse(parseJson(text)).data
}

/** Describes the first setting of a config.json that differs from the only value supported. */
export function unsupportedSetting(fixed: Config, config: Config): string | undefined {
  for (const [key, expected] of Object.entries(fixed)) {
    const found = valueIn(config, key) ?? expected
    if (expected !== undefined && found !== expected) return madeWith(key, found, expected)
  }
  return undefined
}

export const madeWith = (key: string, found: unknown, expected: unknown): string =>
  `it was made with ${key} ${shown(found)}, expected ${shown(expected)}`

const written = (value: unknown): string => (typeof value === 'string' ? value : (JSON.stringify(value) ?? 'none'))

const shown = (value: unknown): string => written(value).slice(0, 100)

/** Returns a clause to append to an error message, which names the settings that the weights would fit. */
export function fittingSettings(model: DescribedModel | undefined): string {
  if (!model) return ''
  const settings = Object.entries(model.settings).map(([key, value]) => `${key}: ${written(value)}`)
  return `; it fits model: {${settings.join(', ')}} and a tokenizer of ${model.vocabulary} tokens`
}
