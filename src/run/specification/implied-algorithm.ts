// Any key under `averaging` turns the automatic choice of an algorithm off. Released files keep that meaning, so the start warns instead.
import { createAverager } from '../../exchange/averaging/registry.ts'
import { leaveAveragingOpen, withDefaultAveraging } from './default-averaging.ts'
import { runFeatures } from './run-features.ts'
import type { RunSpecification } from './schema.ts'

type Section = Readonly<Record<string, unknown>>

/** What users wrote in the `averaging` sections that name no algorithm. Copies of a specification share the section's object. */
const unnamed = new WeakMap<object, Section>()

export function noteWrittenAveraging(run: RunSpecification, written: Section): void {
  if (written.algorithm === undefined) unnamed.set(run.averaging, written)
}

/**
 * The warning for a run that would have a better algorithm if its user had not set another key under `averaging`.
 * @param countParameters is asked only where the answer matters
 */
export async function displacedDefaultText(
  run: RunSpecification,
  countParameters: () => Promise<number>,
  { isPrivate = false } = {},
): Promise<string | undefined> {
  const written = unnamed.get(run.averaging)
  if (!written) return undefined
  const { secure } = runFeatures(run)
  const { algorithm } = run.averaging
  const open = { ...run, averaging: createAverager.settings.parse({}) }
  leaveAveragingOpen(open)
  const better = secure
    ? 'all-reduce'
    : (await withDefaultAveraging(open, [], countParameters, { isPrivate })).averaging.algorithm
  if (better === algorithm) return undefined

  const keys = Object.keys(written)
  const unfit = keys.filter(
    key => !createAverager.settings.safeParse({ algorithm: better, [key]: written[key] }).success,
  )
  const cause = listed(secure ? ['secure'] : keys) || 'an empty averaging section'
  const secureOption = run.model.kind === 'external' ? 'secure=True' : '--secure'
  const setting = secure ? secureOption : `averaging.algorithm=${better} before the other averaging settings`
  return [
    `This run averages with ${algorithm} only because it sets ${cause} and names no algorithm.`,
    `The usual choice for it is ${better}, which ${ADVANTAGE[secure ? 'secure' : better === 'sparse' ? 'large' : 'private']}.`,
    `To use ${better}, add ${setting}${unfit.length > 0 ? `, and remove ${listed(unfit)}` : ''}.`,
    `To keep ${algorithm} without this warning, set averaging.algorithm=${algorithm}${secure ? ' together with averaging.secure=true' : ''}`,
  ].join(' ')
}

const ADVANTAGE = {
  secure: "learns more where the sites' data differs",
  large: 'suits a model of this size better',
  private: 'learns more under differential privacy',
}

const listed = (keys: readonly string[]): string => keys.map(key => `averaging.${key}`).join(', ')
