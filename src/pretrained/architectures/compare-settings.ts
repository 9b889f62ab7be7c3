import type { Config } from './architecture.ts'
import { type LlamaConfig, simplified } from './llama-family/settings.ts'

/** The tolerance between equal settings: files hold numbers as float32, or name them with 7 digits. */
const TOLERANCE = 1e-6

/** The settings in which two models differ, however they are spelled. */
export function differingSettings(one: Config, other: Config): string[] {
  const plain = (settings: Config): Config =>
    settings.kind === 'llama' ? simplified(settings as LlamaConfig) : settings
  return differingKeys(plain(one), plain(other))
}

function differingKeys(one: Config, other: Config): string[] {
  return Object.keys({ ...one, ...other }).filter(key => !isClose(one[key], other[key]))
}

function isClose(one: unknown, other: unknown): boolean {
  if (typeof one === 'number' && typeof other === 'number') return Math.abs(one - other) <= TOLERANCE * Math.abs(one)
  if (one instanceof Object && other instanceof Object)
    return differingKeys(one as Config, other as Config).length === 0
  return one === other
}
