import { showsNoFork, withoutForks } from '../migrations/ancestors.ts'
import { runId } from '../specification/run-id.ts'
import { MOST_ANCESTORS, type RunSpecification } from '../specification/schema.ts'
import { currentRound, lastUndone, readAdopted, type StoredRound, storedRounds } from './stored-rounds.ts'

// Rounds follow each other in a line, but their models form a tree: a trial is passed over, and `murmur adopt` goes back
// to an earlier round. What a site has for itself, such as its expert, must follow the tree. This file has that one
// rule, for beginning, joining, fetching and serving a round.

/** Returns the ids of the runs that came before this one, the latest first, whether or not its model descends from them. */
export const lineageOf = ({ parent, ancestors = [] }: RunSpecification): string[] =>
  parent ? [parent, ...ancestors] : []

/** Returns the keys that name a run's predecessors. Only a site that has missed a round needs more than the parent. */
export function lineageAfter(
  before: RunSpecification,
  round: number | undefined,
): Pick<RunSpecification, 'parent' | 'round' | 'ancestors'> {
  const ancestors = before.parent && [before.parent, ...(before.ancestors ?? [])].slice(0, MOST_ANCESTORS)
  return { parent: runId(before), ...(round && { round }), ...(round && ancestors && { ancestors }) }
}

/** What a directory knows of its series of rounds. */
export interface History {
  rounds: readonly StoredRound[]
  /** The round whose model the directory offers. */
  current: StoredRound | undefined
  /** The number of the round up to which all are undone. @default 0 */
  undone?: number
}

export const readHistory = async (root: string): Promise<History> => ({
  rounds: await storedRounds(root),
  current: await currentRound(root),
  undone: lastUndone(await readAdopted(root)),
})

/**
 * Returns the stored rounds that a run's model descends from, the nearest first. Rounds that were undone and trials
 * that were not adopted are never among them.
 */
export function ancestorsOf(specification: RunSpecification, history: History): StoredRound[] {
  const ofRun = (run: string): StoredRound[] => history.rounds.filter(kept => kept.run === run).reverse()
  const recorded = specification.origin?.descent
  if (recorded) return recorded.flatMap(ofRun)
  const start = nearestStart(specification, history)
  if (!start) return []
  // Specifications come from other peers, so each run is visited once, even if they name each other in a circle.
  const rest = history.rounds.filter(({ run }) => run !== start.run)
  return [...ofRun(start.run), ...ancestorsOf(start.specification, { ...history, rounds: rest })]
}

/** Finds the nearest stored ancestor of a run without `origin.descent`. */
function nearestStart(specification: RunSpecification, { rounds, current }: History): StoredRound | undefined {
  const { origin, parent } = specification
  const start = rounds.findLast(({ model, run }) => (origin?.model ? model === origin.model : run === parent))
  if (start) return start
  // The site has missed that round.
  return lineageOf(specification)
    .flatMap(run => rounds.findLast(kept => kept.run === run) ?? [])
    .find(kept => showsNoFork(kept, current))
}

/** Whether a stored round lies on a branch that a later decision has left, seen from the directory's current model. */
export function isPassedOver(kept: StoredRound, current: StoredRound, history: History): boolean {
  if ([current, ...ancestorsOf(current.specification, history)].some(({ run }) => run === kept.run)) return false
  // Of a round that is too old to be named, nothing is known.
  return kept.round >= current.round || lineageOf(current.specification).includes(kept.run)
}

/**
 * Returns the stored rounds whose local state suits a run's model, the best first: the site's own part in that run, and
 * then the ancestors. A round on another base ends the list, because an adapter is of no use there.
 */
export function localStateSources(specification: RunSpecification, history: History): StoredRound[] {
  const run = runId(specification)
  const own = history.rounds.filter(kept => kept.run === run).reverse()
  const all = [...own, ...ancestorsOf(specification, history)]
  const moved = all.findIndex(kept => kept.specification.base?.sha256 !== specification.base?.sha256)
  return all.slice(0, moved < 0 ? undefined : moved).filter(({ checkpoint }) => checkpoint)
}

/**
 * Returns `origin.descent` for a run that follows `last` and starts from the model of `start`. A site that misses
 * several rounds cannot tell otherwise which of its own were undone. It is undefined while the series has had no fork and
 * no trial, because it would only repeat the lineage.
 * @param history may show forks that `start` does not record
 */
export function ancestorsAfter(
  start: RunSpecification,
  last: RunSpecification,
  history?: History,
): string[] | undefined {
  const { descent, trial } = start.origin ?? {}
  const known = history ? ancestorsOf(start, history) : []
  const earlier = descent ?? withoutForks(lineageOf(start), history?.rounds ?? [], known)
  const isStraight = !descent && !trial && runId(start) === runId(last) && earlier.length === lineageOf(start).length
  return isStraight ? undefined : [runId(start), ...earlier].slice(0, MOST_ANCESTORS)
}
