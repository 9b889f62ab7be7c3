// Any key under `averaging` turns the automatic choice of an algorithm off. Files of earlier releases rely on that, so
// the start warns instead.
import { createAverager } from '../../exchange/averaging/registry.ts'
import { type AlgorithmFacts, defaultAveraging, dependsOnSize } from './default-algorithm.ts'
import { runFeatures } from './run-features.ts'
import type { RunSpecification } from './schema.ts'
import { isUnset, settingAt } from './unset-keys.ts'

/**
 * Returns the warning for a run that would have a better algorithm if its user had not set another key under
 * `averaging`.
 * @param measure is called only where the answer matters
 */
export async function displacedDefaultText(
  run: RunSpecification,
  measure: () => Promise<Pick<AlgorithmFacts, 'parameters' | 'isLoraOnGpu'>>,
  { isPrivate = false } = {},
): Promise<string | undefined> {
  if (!run.choices || !isUnset(run, 'averaging.algorithm') || isUnset(run, 'averaging')) return undefined
  const { secure } = runFeatures(run)
  const { algorithm } = run.averaging
  const facts = !secure && dependsOnSize(run) ? await measure() : { parameters: 0 }
  const better = secure ? 'all-reduce' : (defaultAveraging(run, { ...facts, isPrivate })?.algorithm ?? 'pairwise')
  if (better === algorithm) return undefined

  const keys = run.choices.averaging
  const unfit = keys.filter(
    key => !createAverager.settings.safeParse({ algorithm: better, [key]: settingAt(run.averaging, key) }).success,
  )
  const cause = listed(secure ? ['secure'] : keys) || 'an empty averaging section'
  const secureOption = run.model.kind === 'external' ? 'secure=True' : '--secure'
  const setting = secure ? secureOption : `averaging.algorithm=${better}`
  return [
    `This run averages with ${algorithm} only because it sets ${cause} and names no algorithm.`,
    `The usual choice for it is ${better}, which ${ADVANTAGE[secure ? 'secure' : better === 'sparse' ? 'large' : 'private']}.`,
    `To use ${better}, add ${setting}${unfit.length > 0 ? `, and remove ${listed(unfit)}` : ''}.`,
    `To keep ${algorithm} without this warning, set averaging.algorithm=${algorithm}${secure ? ' together with averaging.secure=true' : ''}`,
  ].join(' ')
}

const ADVANTAGE = {
  secure: "learns more where the sites' data differs",
  large: 'waits less for the network with this model and device',
  private: 'learns more under differential privacy',
}

const listed = (keys: readonly string[]): string => keys.map(key => `averaging.${key}`).join(', ')
