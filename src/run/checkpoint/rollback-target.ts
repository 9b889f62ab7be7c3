import type { SavedProgress } from './saved-progress.ts'

// The organizer's rollback order names its model by a "target" of at most 17 characters, so that each site finds its
// own local state of that time.

interface Stored {
  step: number
  progress?: SavedProgress | undefined
}

const hashOf = ({ progress }: Stored): string => progress?.scored?.model.slice(0, 4) ?? ''

/**
 * Returns how far a model is into the run. Sites may make different numbers of steps, so this is in millionths of the
 * run where that has a known length.
 */
function positionOf({ step, progress }: Stored): number {
  const done = progress?.modelVersion?.done
  return done === undefined ? step : Math.round(1e6 * done)
}

/**
 * Returns a best model's target: the start of its hash, the rollbacks that it had followed, and its position in base
 * 36.
 */
export const targetOf = (model: Stored): string =>
  [hashOf(model), model.progress?.modelVersion?.rollbacks ?? 0, positionOf(model).toString(36)].join(':')

/** Whether an order names the best model with this hash. */
export const isTarget = (target: string | undefined, model: string): boolean =>
  target?.startsWith(`${model.slice(0, 4)}:`) ?? false

/** Returns the model that a target names, or else the nearest that was saved between the same two rollbacks. */
export function nearestTo<T extends Stored>(target: string | undefined, models: readonly T[]): T | undefined {
  const [hash, rollbacks, position = ''] = target?.split(':') ?? []
  const distance = (model: T): number =>
    hash && hashOf(model) === hash ? -1 : Math.abs(positionOf(model) - Number.parseInt(position, 36))
  return models
    .filter(({ progress }) => progress && (progress.modelVersion?.rollbacks ?? 0) === Number(rollbacks))
    .toSorted((a, b) => distance(a) - distance(b))[0]
}
