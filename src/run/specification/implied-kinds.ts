// Some settings imply the kind or algorithm of a section. Overrides and defaults depend on those, so they are written into the file first.
import { isMapping, merged, withSetting } from '../../core/settings/merge.ts'
import { valueAt } from '../../core/settings/problems.ts'
import { algorithmAccepting } from './default-algorithm.ts'
import { type Override, overridden, writtenIn } from './overrides.ts'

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
export function isFineTuning(file: unknown, { overrides }: Command): boolean {
  if (!isMapping(file)) return false
  return Boolean(file.base) || overrides.some(({ key }) => key === 'base' || key === 'base.file')
}

/**
 * Writes into the file the algorithm that its keys under `averaging` imply, such as `all-reduce` for `secure: true`.
 * The start may still choose a better one that accepts them.
 */
export function withImpliedAlgorithm(file: unknown, overrides: readonly Override[]): unknown {
  if (!isMapping(file) || !isMapping(file.averaging ?? {})) return file
  const keys = writtenIn('averaging', file, overrides)
  // Declining masks is no reason to make every step together.
  const algorithm = keys.algorithm === undefined && keys.secure !== false && algorithmAccepting(keys)
  return algorithm && algorithm !== 'pairwise' ? withSetting(file, 'averaging.algorithm', algorithm) : file
}
