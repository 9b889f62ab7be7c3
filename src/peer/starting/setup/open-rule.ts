import { readFile } from 'node:fs/promises'
import { importModule } from '../../../compute/models/load-module.ts'
import { moduleError } from '../../../compute/models/module-error.ts'
import { messageOf } from '../../../core/errors.ts'
import { createAverager } from '../../../exchange/algorithms/registry.ts'
import type { Averager, AveragerFactory } from '../../../exchange/averager.ts'
import { SummingAverager } from '../../../exchange/power-sgd/summing-averager.ts'
import { withRuleFile } from '../../../run/specification/rule-file.ts'
import type { RunSpecification } from '../../../run/specification/schema.ts'

/**
 * Loads a run's own averaging rule, only ever from a file that this machine's user named.
 * @returns undefined for a built-in algorithm
 * @throws MurmurError `MODEL_INVALID`; see `withRuleFile`
 */
export async function openRule(run: RunSpecification, named: string | undefined): Promise<AveragerFactory | undefined> {
  const { specification, rule: path } = withRuleFile(run, named)
  const { averaging } = specification
  if (averaging.algorithm !== 'module') return undefined
  if (!path) return createAverager(averaging) // throws, and says what to pass
  const { sha256, every, timeout, options, gradients } = averaging
  const invalid = (problem: string, cause?: unknown): Error => moduleError(path, problem, cause, 'rule')
  const { averager: create } = await importModule({ path, sha256, kind: 'rule' })
  if (typeof create !== 'function') throw invalid('expected it to export a function `averager`')
  // A misspelt option would leave its default in force, and two variants of an experiment would tie.
  const source = await readFile(path, 'utf8')
  const unknown = Object.keys(options).find(name => !source.includes(name))
  if (unknown) throw invalid(`it never names the option ${JSON.stringify(unknown)}`)

  const lineOf = (error: unknown): string | undefined =>
    error instanceof Error ? error.stack?.match(`sha256=${sha256}:(\\d+)`)?.[1] : undefined
  const failed = (error: unknown): Error =>
    invalid(`${lineOf(error) ? `line ${lineOf(error)}` : 'it'} failed: ${messageOf(error)}`, error)
  // A bug in the rule must end the peer: counted as a broken averaging round, it would look like a rule that learns
  // little. Errors that partners and links cause have a code.
  const onBrokenRound = (error: unknown): void => {
    if (lineOf(error) && !Object.hasOwn(error as Error, 'code')) throw failed(error)
  }
  return components => {
    let averager: Averager | undefined
    try {
      averager = create({ ...components, onBrokenRound }, { every, timeout, options: { ...options } })
    } catch (error) {
      throw failed(error)
    }
    if (typeof averager?.onStep !== 'function')
      throw invalid('expected `averager` to return an averager, as `synchronousAverager` does')
    if (averager.shared || (averager instanceof SummingAverager && averager.isSecure))
      throw invalid('it cannot build on sparse or secure averaging, which also change how a run joins and ends')
    if (Boolean(averager.reduceGradient) !== gradients)
      throw invalid(`it averages ${gradients ? 'no ' : ''}gradients: set averaging.gradients to ${!gradients}`)
    return averager
  }
}
