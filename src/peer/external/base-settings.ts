import { isErrorCode } from '../../core/errors.ts'
import type { Config } from '../../pretrained/architectures/architecture.ts'
import { architectureNamed, architectures } from '../../pretrained/architectures/architectures.ts'
import { differingSettings } from '../../pretrained/architectures/compare-settings.ts'
import { type LlamaConfig, simplified } from '../../pretrained/architectures/llama-family/settings.ts'
import { withPlainNumbers } from '../../pretrained/huggingface/config-floats.ts'
import { unsupportedSetting } from '../../pretrained/huggingface/described-model.ts'
import type { DescribedModel } from '../../pretrained/load-model.ts'
import { mismatch, shown } from './match-tensors.ts'
import type { TensorList } from './tensor-list.ts'

// Built-in peers pin a base by the hash of one file, which holds its settings too. A PEFT loop loads its own copy.

/** What every converter keeps. llama.cpp's stores some of the other settings as tensors, or leaves them out. */
const ALWAYS_STORED = ['heads', 'rotaryBase', 'epsilon']

/** The numbers of a config.json that decide the output, and that transformers keeps as they are written. */
const KEPT_AS_WRITTEN = /rope|rotary|eps(ilon)?$|softcap|_heads?$|experts_per_tok|scal(e|ar|ing)|multiplier/

/**
 * Describes the settings of a run's base that no shape shows, for the list that PEFT loops fetch.
 * @param isLossless whether the file was made from a model folder
 */
export function baseSettings(
  { settings, outlined }: Pick<DescribedModel, 'settings' | 'outlined'>,
  isLossless: boolean,
): Pick<TensorList, 'settings' | 'baseSettings'> {
  if (outlined) return { settings: Object.fromEntries(numbersOf('config', withPlainNumbers(outlined.model.config))) }
  const hidden = architectures.find(({ kind }) => kind === settings.kind)?.hidden ?? []
  const plain = inOneSpelling(settings)
  const keys = hidden.filter(key => isLossless || ALWAYS_STORED.includes(key))
  return { baseSettings: Object.fromEntries(keys.map(key => [key, plain[key] ?? null])) }
}

/**
 * Compares the config.json of a loop's base with the settings of a base that the built-in engine computes.
 * @throws MurmurError `MODEL_MISMATCH` with the first setting that differs
 */
export function requireSameBase(expected: Config | undefined, config: Config | null | undefined): void {
  const architecture = expected && config && architectureNamed(config)
  if (!architecture) return
  const problem = unsupportedSetting(architecture.fixed, config)
  if (problem) throw mismatch('config', `is of another base: ${problem}`)
  let own: Config
  try {
    own = inOneSpelling(architecture.read({ path: 'its base', values: config }))
  } catch (error) {
    if (!isErrorCode(error, 'CHECKPOINT_INVALID')) throw error
    throw mismatch('config', `is of another base: ${error.details.problem}`)
  }
  const found = Object.fromEntries(Object.keys(expected).map(key => [key, own[key] ?? null]))
  const [key] = differingSettings(expected, found)
  if (key === undefined) return
  const values = `is ${shown(found[key])} here and ${shown(expected[key])} in the run`
  throw mismatch(`the base's ${shown(key)}`, `${values}: load the base with its own config.json`)
}

const inOneSpelling = (settings: Config): Config =>
  settings.kind === 'llama' ? simplified(settings as LlamaConfig) : settings

/** Lists numbers under the names that they have once transformers has read them, with all of RoPE's in one group. */
function numbersOf(prefix: string, config: object): [string, number][] {
  return Object.entries(config).flatMap(([key, value]): [string, number][] => {
    const name = `${prefix}.${key}`
      .replace(/\.rope_scaling$/, '.rope_parameters')
      .replace(/(?<=config)\.rope_theta$/, '.rope_parameters.rope_theta')
    if (typeof value === 'number') return Number.isFinite(value) && KEPT_AS_WRITTEN.test(name) ? [[name, value]] : []
    return value instanceof Object && !Array.isArray(value) ? numbersOf(name, value) : []
  })
}
