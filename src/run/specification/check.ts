import { isMapping } from '../../core/settings/merge.ts'
import { type Problem, problemsIn } from '../../core/settings/problems.ts'
import type { Facts } from './default-rule.ts'
import { DEFAULTS } from './default-table.ts'
import { resolveDefaults } from './resolve-defaults.ts'
import { type RunSpecification, specificationSchema, withoutShorthands } from './schema.ts'
import { settingAt, unsetEntries, withoutChoices } from './unset-keys.ts'

type Checked = { specification: RunSpecification } | { problems: Problem[] }

/**
 * Fills in the defaults of a file and checks everything. Returns the specification, or all that is wrong with it.
 * @param file what the defaults depend on
 */
export function checkSpecification(given: unknown, file: Facts['file'] = {}): Checked {
  const value = withSecureCompressor(withoutShorthands(given))
  const written = validated(value, given)
  if ('problems' in written) return written
  const keys = DEFAULTS.map(({ key }) => key).filter(key => settingAt(value, key) === undefined)
  const choices = { unset: unsetEntries(written.specification, keys), averaging: [], written: {} }
  return validated(withoutChoices(resolveDefaults({ ...written.specification, choices }, { file })), given)
}

function validated(value: unknown, given: unknown): Checked {
  const result = specificationSchema.safeParse(value)
  if (result.success) return { specification: result.data }
  const problems = problemsIn(specificationSchema, value, result.error).map(withKnownName)
  return { problems: problems.map(problem => asWritten(problem, given)) }
}

/** Makes PowerSGD the default compressor of secure `all-reduce`. */
function withSecureCompressor(given: unknown): unknown {
  if (!isMapping(given) || !isMapping(given.averaging)) return given
  const { algorithm, secure, compressor = 'powersgd' } = given.averaging
  return algorithm === 'all-reduce' && secure === true
    ? { ...given, averaging: { ...given.averaging, compressor } }
    : given
}

/** Suggests `pairwise` for `gossip`: many look for the default algorithm under the name of its family. */
function withKnownName(problem: Problem): Problem {
  if (problem.path.join('.') !== 'averaging.algorithm' || problem.value !== 'gossip') return problem
  return {
    ...problem,
    message: `${problem.message}; gossip between two peers is called pairwise`,
    suggestion: 'pairwise',
  }
}

/** Names the settings of an adapter as its short form does, where the user wrote that. */
export function asWritten(problem: Problem, given: unknown): Problem {
  const [section, key] = problem.path
  if (section !== 'model' || !isMapping(given) || !('adapter' in given)) return problem
  if (key !== undefined && !(isMapping(given.adapter) && String(key) in given.adapter)) return problem
  const message = problem.message.replaceAll('`model', '`adapter')
  const suggestion = problem.suggestion?.replace(/^model/, 'adapter')
  return { ...problem, path: ['adapter', ...problem.path.slice(1)], message, suggestion }
}
