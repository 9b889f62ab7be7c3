import { MurmurError } from '../../core/errors.ts'
import { CHOOSERS, isMapping, keysOf, merged, withSetting } from '../../core/settings/merge.ts'
import type { Problem } from '../../core/settings/problems.ts'
import { asWritten, checkSpecification } from './check.ts'
import { MAXIMUM_BYTES, withoutShorthands } from './schema.ts'
import { type Choices, settingAt } from './unset-keys.ts'
import { YamlSource } from './yaml-source.ts'

/** A setting that has priority over the specification's file. */
export interface Override {
  /** The dotted key in the specification, such as `optimizer.learningRate`. */
  key: string
  /** The value, as YAML. */
  value: string
  /** How the user gave it, for messages: `--learning-rate 0.004`. */
  from: string
  /**
   * Marks a command's own setting, which counts as if the file had it: another kind or algorithm discards it.
   * @default false
   */
  isPreset?: boolean
}

/**
 * Applies overrides to a parsed file. The last one for a key wins. A changed kind, algorithm or policy replaces the
 * file's mapping, and retains the overrides that fit it, wherever they stand.
 * @throws MurmurError `SPECIFICATION_INVALID` for a value that is not YAML
 */
export function overridden(value: unknown, overrides: readonly Override[]): unknown {
  if (!isMapping(value) || overrides.length === 0) return value
  // `averaging.secure` goes last: a later choice of the algorithm replaces its mapping, which must not turn masking off
  // in silence.
  const isSecure = ({ key, value }: Override): number => Number(key === 'averaging.secure' && value !== 'false')
  const given = overrides.toSorted((a, b) => isSecure(a) - isSecure(b))
  // A file that names no kind has the default one: naming the same again must not replace the mapping.
  const inOrder = [withoutShorthands(value), ...given.map(asFile)].reduce<unknown>(mergedRun, variantsOf(defaults()))
  return withDiscarded(inOrder, given)
}

/** Puts back what a later override's kind, algorithm or policy has discarded, unless that variant refuses it. */
function withDiscarded(value: unknown, overrides: readonly Override[]): unknown {
  const present = keysOf(value)
  const discarded = overrides
    .filter(({ isPreset }) => !isPreset)
    .map(asFile)
    .flatMap(file => keysOf(file).map(key => ({ key, setting: nested(key.split('.'), settingAt(file, key)) })))
    .filter(({ key }) => !LENGTHS.includes(key) && !present.some(each => isWithin(each, key)))
    .toSorted((a, b) => rankOf(a.key) - rankOf(b.key))
  if (discarded.length === 0) return value
  const restored = (entries: typeof discarded): unknown =>
    [...entries.map(({ setting }) => setting), value].reduce(merged, value)
  const result = checkSpecification(restored(discarded))
  const refused = 'problems' in result ? result.problems.map(pathOf) : []
  return restored(discarded.filter(({ key }) => !refused.some(path => `${key}.`.startsWith(`${path}.`))))
}

/** Returns a rank that sorts outer keys before inner ones, and the choice of a variant before its settings. */
export const rankOf = (key: string): number =>
  2 * key.split('.').length - Number(CHOOSERS.includes(key.split('.').at(-1)!))

/**
 * Describes the settings that an override drops by choosing a kind, algorithm or policy, whose key is `chosen`: the
 * file's, and overrides that this variant refuses. Undefined if there are none. Settings of a variant that the user had
 * named are meant to go with it.
 */
export function droppedSettings(
  file: unknown,
  overrides: readonly Override[],
): { message: string; chosen: string } | undefined {
  const final = keysOf(overridden(file ?? {}, overrides))
  for (const [index, override] of overrides.entries()) {
    const chosen = keysOf(asFile(override)).find(key => CHOOSERS.includes(key.split('.').at(-1)!))
    if (chosen === undefined) continue
    const written = [withoutShorthands(file), ...overrides.slice(0, index).map(asFile)].flatMap(each => keysOf(each))
    if (written.includes(chosen)) continue
    const section = chosen.slice(0, chosen.lastIndexOf('.') + 1)
    const dropped = new Set(written.filter(each => each.startsWith(section) && !final.includes(each)))
    if (dropped.size > 0)
      return {
        chosen,
        message: `${override.from} discards ${[...dropped].join(', ')}. To keep a setting that the new choice also has, give it with --set; delete the others`,
      }
  }
  return undefined
}

/** Returns the settings that the user wrote and that are in effect: those of `whole`, without implied and default kinds. */
export function writtenSettings(whole: unknown, file: unknown, overrides: readonly Override[]): Choices['written'] {
  return [withoutShorthands(file), ...overrides.map(asFile)]
    .flatMap(each => keysOf(each, { withEmpty: true }))
    .filter(key => settingAt(whole, key) !== undefined)
    .reduce((written, key) => withSetting(written, key, settingAt(whole, key)), {})
}

/** Returns the keys of a section that the file or any override sets, without defaults. */
export function writtenIn(section: string, file: unknown, overrides: readonly Override[]): Record<string, unknown> {
  const files = [withoutShorthands(file), ...overrides.map(asFile)].filter(isMapping)
  return Object.assign({}, ...files.map(each => each[section]).filter(isMapping))
}

const asFile = (override: Override): unknown =>
  withoutShorthands(nested(override.key.split('.'), parsedValue(override)))

/** The ways to say how long a run is: one replaces the others. */
export const LENGTHS = ['steps', 'tokens', 'epochs', 'time']

function mergedRun(base: unknown, over: unknown): unknown {
  if (!isMapping(base) || !isMapping(over) || !LENGTHS.some(key => over[key] !== undefined)) return merged(base, over)
  return merged(Object.fromEntries(Object.entries(base).filter(([key]) => !LENGTHS.includes(key))), over)
}

/** Returns the mappings of a value with nothing but the keys that select a variant. */
function variantsOf(value: unknown): unknown {
  if (!isMapping(value)) return undefined
  const entries = Object.entries(value).map(([key, item]) => [key, CHOOSERS.includes(key) ? item : variantsOf(item)])
  return Object.fromEntries(entries.filter(([, item]) => item !== undefined))
}

/** Returns the default specification without the tokenizer, which a run may have from its base or teacher. */
function defaults(): unknown {
  const result = checkSpecification({})
  if ('problems' in result) return {}
  return { ...result.specification, data: { kind: result.specification.data.kind } }
}

/**
 * Returns the error of the override that causes one of these problems; undefined if the file has them on its own.
 * @param value the parsed file, without overrides
 */
export function overrideError(
  problems: readonly Problem[],
  value: unknown,
  overrides: readonly Override[],
): MurmurError | undefined {
  const own = checkSpecification(withoutShorthands(value))
  const known = 'problems' in own ? own.problems.map(pathOf) : []
  for (const problem of problems) {
    const exact = overrides.findLast(({ key }) => isWithin(pathOf(problem), key.replace(/^adapter\b/, 'model')))
    const cause = exact ?? (known.includes(pathOf(problem)) ? undefined : nearest(problem, overrides))
    if (cause) return errorOf(cause, asWritten(problem, nested(cause.key.split('.'), parsedValue(cause))))
  }
  return undefined
}

function parsedValue({ value, from }: Override): unknown {
  return value.trim() === '' ? '' : new YamlSource(value, from, MAXIMUM_BYTES).value()
}

function nested([name, ...rest]: readonly string[], value: unknown): unknown {
  return { [name!]: rest.length > 0 ? nested(rest, value) : value }
}

/** Guesses which override caused a contradiction: the last one of the same section, or else the first of all. */
function nearest({ path }: Problem, overrides: readonly Override[]): Override | undefined {
  return overrides.findLast(({ key }) => key.split('.')[0] === path[0]) ?? overrides[0]
}

function errorOf({ from }: Override, { path, value, expected, suggestion, message }: Problem): MurmurError {
  return new MurmurError({
    code: 'SPECIFICATION_INVALID',
    message: `${from}: ${message}`,
    details: { option: from, key: path.join('.'), value, expected, suggestion },
  })
}

function pathOf({ path }: Problem): string {
  return path.join('.')
}

function isWithin(path: string, key: string): boolean {
  return path === key || path.startsWith(`${key}.`) || key.startsWith(`${path}.`)
}
