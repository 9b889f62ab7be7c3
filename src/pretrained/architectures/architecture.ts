import type { ModelConfig } from '../../compute/models/registry.ts'

/** What `config.json` says of a model. */
export type Config = Readonly<Record<string, unknown>>

/** Shapes of tensors by their names. */
export type Shapes = ReadonlyMap<string, readonly number[]>

/** How Hugging Face's transformers describes and stores one kind of model. */
export interface Architecture<Settings extends ModelConfig = ModelConfig> {
  /** The token embedding, [vocabulary, width]: weights that have it are of this architecture. */
  readonly embedding: string
  /** Settings that no shape shows, without which the same weights are another function. */
  readonly hidden: readonly string[]
  /** What a `config.json` must say, where it says it: murmur computes nothing else. Keys as for `valueIn`. */
  readonly fixed: Config
  /** The settings that `config.json` has. */
  read(config: Config): Partial<Settings>
  /** All settings of a model with such tensors, some of which are guesses; undefined where none fit. */
  settingsOf(shapes: Shapes, known: Partial<Settings>): Settings | undefined
  /** The keys of `config.json` that not all architectures have. */
  write(settings: Settings): Config
}

/** @param path such as `rope_parameters.rope_theta` */
export const valueIn = (config: Config, path: string): unknown =>
  path.split('.').reduce<unknown>((here, key) => (here as Config | null | undefined)?.[key], config)

/** Undefined for what is no number. */
export function numberIn(config: Config, path: string): number | undefined {
  const value = valueIn(config, path)
  return typeof value === 'number' ? value : undefined
}

/** Blocks, of which each has such a tensor. */
export const countMatching = (shapes: Shapes, name: RegExp): number =>
  [...shapes.keys()].filter(each => name.test(each)).length
