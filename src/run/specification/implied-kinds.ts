// Some settings imply the kind or algorithm of a section. Overrides and defaults depend on those, so they are written into the file first.
import { isMapping, merged } from '../../core/settings/merge.ts'
import { valueAt } from '../../core/settings/problems.ts'
import { type Override, overridden } from './overrides.ts'

interface Command {
  overrides: readonly Override[]
  /** The files of `--data`. */
  data?: readonly string[] | undefined
}

/**
 * Writes the kinds of model and data that the other settings imply into the file.
 * @param file the user's file, without shorthands and overrides
 */
export function withImpliedKinds(file: unknown, command: Command): unknown {
  const typed = withImages(file, command)
  return isFineTuning(typed, command) ? merged({ model: { kind: 'adapter' } }, typed) : typed
}

/** Lets `--data` stand for the section `data` of a run on images. */
function withImages(file: unknown, { overrides, data = [] }: Command): unknown {
  if (data.length === 0 || !isMapping(file)) return file
  const value = overridden(file, overrides)
  const model = valueAt(value, ['model', 'kind'])
  const isAsked = model === 'mlp' || model === 'cnn' || valueAt(value, ['data', 'kind']) === 'images'
  return isAsked ? merged({ data: { kind: 'images', images: data[0] } }, file) : file
}

/**
 * Whether a run gets the defaults for fine-tuning.
 * @param file the user's file, without shorthands and overrides
 */
export function isFineTuning(file: unknown, command: Command): boolean {
  if (!isMapping(file)) return false
  const isAsked = command.overrides.some(({ key }) => key === 'base' || key === 'base.file')
  return Boolean(isAsked || file.base) && !hasReleasedDefaults(file, command)
}

/**
 * Whether release 0.1.0 could have begun this run: it trained an explicit adapter for a GGUF file on plain text. Such a
 * run retains its defaults, and with them its id.
 */
function hasReleasedDefaults(file: Readonly<Record<string, unknown>>, { overrides, data }: Command): boolean {
  const set = (key: string): Override | undefined =>
    overrides.findLast(each => each.key === key || each.key.startsWith(`${key}.`))
  if (set('base')?.from.startsWith('--base')) return false
  const base = set('base')?.value ?? (isMapping(file.base) && file.base.file)
  const hasAdapter = Boolean(file.model ?? set('adapter') ?? set('model.kind'))
  const paths = data ?? set('data.paths')?.value ?? (isMapping(file.data) && file.data.paths)
  return hasAdapter && /\.gguf\b/i.test(String(base)) && !/\.(jsonl?|[ct]sv|parquet)\b/i.test(String(paths))
}

/** Makes `averaging.secure: true` without an algorithm mean `local-sgd`, as files of earlier releases expect. */
export function withSecureAlgorithm(file: unknown, overrides: readonly Override[]): unknown {
  if (!isMapping(file)) return file
  const { averaging = {} } = file
  if (!isMapping(averaging) || averaging.algorithm !== undefined) return file
  const asked = overridden(
    file,
    overrides.filter(({ key }) => key.startsWith('averaging')),
  )
  const isSecure = isMapping(asked) && isMapping(asked.averaging) && asked.averaging.secure === true
  return isSecure ? { ...file, averaging: { algorithm: 'local-sgd', ...averaging } } : file
}
