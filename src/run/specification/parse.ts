import { changesBetween } from '../../core/settings/changes.ts'
import { isMapping } from '../../core/settings/merge.ts'
import { withoutVersion } from '../../core/stored-formats.ts'
import { asWritten, checkSpecification } from './check.ts'
import { DEFAULTS } from './default-table.ts'
import { isFineTuning, withImpliedAlgorithm, withImpliedKinds } from './implied-kinds.ts'
import { withMasksOfFile } from './inherited-masks.ts'
import { type Override, overridden, overrideError, writtenIn, writtenSettings } from './overrides.ts'
import { MAXIMUM_BYTES, type RunSpecification, withoutShorthands } from './schema.ts'
import { checkStored } from './stored.ts'
import { isStoredYaml } from './stored-yaml.ts'
import { type Choices, settingAt, unsetEntries, withoutChoices } from './unset-keys.ts'
import { YamlSource } from './yaml-source.ts'

export interface ParseSpecificationInit {
  /** Where the text comes from, for messages. @default 'run.yaml' */
  path?: string
  /** Settings with priority over the text's. @default none */
  overrides?: readonly Override[]
  /** The files that a fine-tuning run names, unless the text names some. */
  data?: readonly string[] | undefined
  /** Whether LoRA gets the defaults for differential privacy. @default false */
  isPrivate?: boolean | undefined
}

/**
 * Reads a run specification: YAML, every key optional, all defaults filled in. An empty text is the default run.
 * The run.yaml of a run directory keeps its id and its meaning.
 * @throws MurmurError `SPECIFICATION_INVALID`: one line with file, line and column, or the override, and with key, value and what was
 * expected
 */
export function parseSpecification(
  text: string,
  { path = 'run.yaml', overrides = [], data, isPrivate }: ParseSpecificationInit = {},
): RunSpecification {
  const source = new YamlSource(text, path, MAXIMUM_BYTES)
  const written = withoutVersion('specification', path, source.value())
  const stored = isStoredYaml(text, source.value()) ? checkStored(source.value()) : undefined
  if (stored && 'problems' in stored) throw source.problem(stored.problems)
  if (stored && overrides.length === 0) return stored.specification
  const own = withoutOldChoices(withoutShorthands(written))
  const file = stored?.specification ?? withImpliedKinds(own, { overrides, data })
  const value = withImpliedAlgorithm(file, overrides)
  const applied = withMasksOfFile(value, overrides)
  const whole = overridden(value, applied)
  const facts = { isFineTuning: !stored && isFineTuning(own, { overrides, data }), isPrivate, data }
  const result = checkSpecification(whole, facts)
  if ('specification' in result) {
    const parsed = result.specification
    const choices = {
      ...choicesOf(parsed, { file, whole, overrides, isStored: !!stored }),
      written: writtenSettings(whole, stored ? file : own, overrides),
      parsed: structuredClone(parsed),
    }
    // Overrides that change nothing leave a stored run its id.
    const isSame = stored && changesBetween(stored.specification, parsed).length === 0
    return { ...(isSame ? stored.specification : parsed), choices }
  }
  const { problems } = result
  throw overrideError(problems, value, applied) ?? source.problem(problems.map(problem => asWritten(problem, written)))
}

/** Drops `choices` from a parsed specification that a program saved as its file. Such a file sets every key. */
function withoutOldChoices(file: unknown): unknown {
  return isMapping(file) && isMapping(settingAt(file, 'choices.unset')) ? withoutChoices(file) : file
}

interface Sources {
  file: unknown
  overrides: readonly Override[]
  /** The file with its overrides. It also names the default kind or algorithm of every section. */
  whole: unknown
  isStored: boolean
}

/** The keys whose defaults can change after the file has been read. */
const LATER_KEYS = [...new Set(DEFAULTS.filter(rule => rule.stage !== 'file' && !rule.isOpen).map(({ key }) => key))]

/** Records which keys the user left unset, so that later defaults may still change them. */
function choicesOf(run: RunSpecification, { file, overrides, whole, isStored }: Sources): Omit<Choices, 'written'> {
  const averaging = Object.keys(writtenIn('averaging', isStored ? {} : file, overrides)).toSorted()
  // The keys that a stored run's algorithm lacks get no new default, so that the run's meaning stays.
  const hasSameAlgorithm = isStored && settingAt(file, 'averaging.algorithm') === run.averaging.algorithm
  const isLeft = (key: string): boolean =>
    key === 'averaging'
      ? !isStored && !averaging.includes('algorithm')
      : settingAt(whole, key) === undefined && !(hasSameAlgorithm && key.startsWith('averaging.'))
  // Only stages get another batch later.
  const later = LATER_KEYS.filter(key => isLeft(key) && (key !== 'batch' || run.stages))
  return { unset: unsetEntries(run, later), averaging }
}
