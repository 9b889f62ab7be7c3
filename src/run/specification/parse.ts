import { isMapping } from '../../core/settings/merge.ts'
import { withoutVersion } from '../../core/stored-formats.ts'
import { leaveAveragingOpen, withSecureAlgorithm } from './default-averaging.ts'
import { leavePaceOpen } from './default-pace.ts'
import { withFineTuningDefaults } from './fine-tuning-defaults.ts'
import { withImageDefaults } from './image-defaults.ts'
import { noteWrittenAveraging } from './implied-algorithm.ts'
import { declineMasks, withMasksOfFile } from './inherited-masks.ts'
import { type Override, overridden, overrideError, writtenIn } from './overrides.ts'
import { checkSpecification, MAXIMUM_BYTES, type RunSpecification } from './schema.ts'
import { checkStored } from './stored.ts'
import { isStoredYaml } from './stored-yaml.ts'
import { yamlSource } from './yaml-source.ts'

export interface ParseSpecificationInit {
  /** Where the text comes from, for messages. @default 'run.yaml' */
  path?: string
  /** Settings with priority over the text's. @default none */
  overrides?: readonly Override[]
  /** The files that a fine-tuning run names, unless the text names some. */
  data?: readonly string[] | undefined
  /** LoRA gets the defaults for differential privacy. @default false */
  isPrivate?: boolean | undefined
}

/**
 * Reads a run specification: YAML, every key optional, all defaults filled in. An empty text is the default run.
 * The run.yaml of a run directory keeps its id and its meaning, whichever release wrote it.
 * @throws MurmurError `SPECIFICATION_INVALID`: one line with file, line and column, or the override, and with key, value and what was
 * expected
 */
export function parseSpecification(
  text: string,
  { path = 'run.yaml', overrides = [], data, isPrivate }: ParseSpecificationInit = {},
): RunSpecification {
  const source = yamlSource(text, path, MAXIMUM_BYTES)
  let value = withoutVersion('specification', path, source.value())
  const isStored = isStoredYaml(text, value)
  if (isStored) {
    const stored = checkStored(value)
    if ('problems' in stored) throw source.problem(stored.problems)
    if (overrides.length === 0) return stored.specification
    value = stored.specification
  } else value = withFineTuningDefaults({ file: withImageDefaults(value, overrides, data), overrides, data, isPrivate })
  const written = writtenIn('averaging', value, overrides)
  value = withSecureAlgorithm(value, overrides)
  const applied = withMasksOfFile(value, overrides)
  const result = checkSpecification(overridden(value, applied))
  if ('problems' in result) throw overrideError(result.problems, value, applied) ?? source.problem(result.problems)
  const sections = [...Object.keys(isMapping(value) ? value : {}), ...overrides.map(({ key }) => key.split('.')[0])]
  if (sections.includes('averaging')) noteWrittenAveraging(result.specification, written)
  else leaveAveragingOpen(result.specification)
  const chosen = overridden(isStored ? {} : value, overrides)
  const averaging = isMapping(chosen) && isMapping(chosen.averaging) ? chosen.averaging : {}
  if (averaging.algorithm !== undefined && averaging.every === undefined) leavePaceOpen(result.specification)
  if (averaging.secure === false) declineMasks(result.specification)
  return result.specification
}
