import type { TransformerConfig } from '../../compute/models/registry.ts'
import type { ReadStoredModel, StoredSettings } from '../gguf/stored-model.ts'
import type { Fields } from '../read-fields.ts'

/** What `config.json` says of a model. */
export type Config = Readonly<Record<string, unknown>>

/** Shapes of tensors by their names. */
export type Shapes = ReadonlyMap<string, readonly number[]>

/** How transformers, PEFT and llama.cpp describe and store one family of models. */
export interface Architecture<Settings extends TransformerConfig = TransformerConfig> {
  readonly kind: Settings['kind']
  /** `model_type` in config.json. */
  readonly modelType: string
  /** The model's class in transformers. */
  readonly className: string
  /** What transformers adds to the stored weight of a norm. Parameters here and in GGUF files hold the sum. @default 0 */
  readonly gainOffset?: number | undefined
  /** What PEFT puts in front of a tensor's name, and whether the base's matrices are [inputs, outputs]. */
  readonly peft: { readonly prefix: string; readonly isInputsFirst: boolean }
  /** How GGUF files store the family. `name` is the value of `general.architecture`. */
  readonly gguf: { readonly name: string; read: ReadStoredModel; write(settings: Settings): StoredSettings }
  /** The token embedding, [vocabulary, width]. */
  readonly embedding: string
  /** Settings that no shape shows, without which the same weights are another function. */
  readonly hidden: readonly string[]
  /**
   * The values that a `config.json` must have for these keys, if it has them: murmur computes nothing else. `undefined`
   * allows any value, which lets a family lift a requirement that it inherits from Llama.
   */
  readonly fixed: Config
  /** The settings that `config.json` has. @throws MurmurError `CHECKPOINT_INVALID` naming one that is not computed */
  read(config: Fields): Partial<Settings>
  /** Derives all settings from the tensors' shapes, guessing some of them. Returns undefined if none fit. */
  settingsOf(shapes: Shapes, known: Partial<Settings>): Settings | undefined
  /** The keys of `config.json` that not all architectures have. */
  write(settings: Settings): Config
}

/** Reads a nested value of a config. @param path a dotted path, such as `rope_parameters.rope_theta` */
export const valueIn = (config: Config, path: string): unknown =>
  path.split('.').reduce<unknown>((here, key) => (here as Config | null | undefined)?.[key], config)

/** Reads a nested number of a config. Returns undefined for any other value. */
export function numberIn(config: Config, path: string): number | undefined {
  const value = valueIn(config, path)
  return typeof value === 'number' ? value : undefined
}

/** Counts the tensors that match a name, which gives the number of blocks if each has one. */
export const countMatching = (shapes: Shapes, name: RegExp): number =>
  [...shapes.keys()].filter(each => name.test(each)).length

/** Whether `gainOffset` applies to a tensor. */
export const isGain = (name: string): boolean => name.endsWith('norm.weight')
