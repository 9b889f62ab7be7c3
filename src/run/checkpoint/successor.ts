import { sharesState } from '../../compute/optim/registry.ts'
import { MurmurError } from '../../core/errors.ts'
import { type Change, changesBetween, listChanges } from '../../core/settings/changes.ts'
import { OF_EXPERTS } from '../specification/request.ts'
import { canonicalSpecification, runId } from '../specification/run-id.ts'
import type { RunSpecification } from '../specification/schema.ts'
import type { PagedCheckpoint } from './checkpoint-file.ts'
import { isDirectory } from './open-checkpoint.ts'
import { readRunSpecification, runPaths } from './run-directory.ts'

// A run with other settings continues the last one from the model that it delivers, as a run of its own in the next
// directory: `runs/a`, `runs/a-2`, `runs/a-3`. See docs/internals/decisions/changed-settings.md.

/** A run and its directory. */
export interface PlacedRun {
  directory: string
  specification: RunSpecification
}

export interface Successor {
  directory: string
  changes: readonly Change[]
}

export interface Continuation {
  /** The earlier run's id. */
  run: string
  /** The number of local steps that the earlier run had finished. */
  step: number
  changes: readonly Change[]
  /** The round that begins; undefined if only settings have changed. */
  round?: number | undefined
  /** The round whose model it starts from, if that is not the last one. */
  from?: number | undefined
  /** Whether the round moves to another base, and so starts from no earlier model. */
  hasOtherBase?: boolean | undefined
  /** Whether the round begins with the untrained model again. */
  startsOver?: boolean | undefined
  /** Where the earlier run's results are, if this run has taken over its directory. */
  earlier?: string | undefined
}

/** Returns the run in a directory and those that continue it, in their order, and the next free directory. */
export async function runsFrom(path: string): Promise<{ runs: PlacedRun[]; next: string }> {
  const runs: PlacedRun[] = []
  for (let number = 1; ; number++) {
    const directory = number === 1 ? path : `${path}-${number}`
    if (number > 1 && !(await isDirectory(directory))) return { runs, next: directory }
    const specification = await readRunSpecification(runPaths(directory))
    const belongs = number === 1 || runs.some(run => runId(run.specification) === specification?.parent)
    if (specification && belongs) runs.push({ directory, specification })
  }
}

/** Returns the specifications of the runs in a directory and its continuations, whether or not they have trained. */
export async function storedRuns(path: string): Promise<RunSpecification[]> {
  return (await runsFrom(runPaths(path).root)).runs.map(({ specification }) => specification)
}

/** Returns the last state of a run as the first one of the next. A new round inherits only the parameters. */
export function stateFor(state: PagedCheckpoint, before: RunSpecification, after: RunSpecification): PagedCheckpoint {
  return {
    ...state,
    progress: undefined,
    runId: runId(after),
    specification: canonicalSpecification(after),
    ...(after.tokens !== undefined && { tokens: 0, othersTokens: earlierTokens(state) }),
    ...(!sharesState(before.optimizer, after.optimizer) && { optimizer: {}, optimizerAge: 0 }),
    ...(after.round !== before.round && { step: 0, tokens: 0, othersTokens: {}, optimizer: {}, optimizerAge: 0 }),
    // Another number of shards gives them other names.
    hosts: before.shards === after.shards ? state.hosts : undefined,
  }
}

/**
 * Returns the token counts to carry over. Peers have other ids in the next run, so what all had trained on counts under
 * the id of the last run. It is split into as many equal shares as there were peers, because joiners do not believe
 * that a single one did all of it.
 */
function earlierTokens(state: PagedCheckpoint): Record<string, number> {
  const peers = 1 + Object.keys(state.othersTokens ?? {}).length
  const part = Math.ceil(swarmTokens(state) / peers)
  return Object.fromEntries(Array.from({ length: peers }, (_, i) => [`${state.runId}-${i}`, part]))
}

/** Lists the settings that differ between two runs, apart from those that record their lineage. */
export function changesOf(before: RunSpecification, after: RunSpecification): Change[] {
  const lineage = { parent: undefined, round: undefined, ancestors: undefined, origin: undefined, choices: undefined }
  return changesBetween({ ...before, ...lineage }, { ...after, ...lineage })
}

/** The settings that a continuing run cannot change: they give the parameters their meaning, or ask for another run. */
const FIXED = [
  'name',
  'seed',
  'model',
  'base.sha256',
  'data.kind',
  'data.tokenizer',
  'data.classes',
  'data.size',
  'data.color',
]

/**
 * Whether two runs name different bases. An adapter is of no use on another base, so a round that moves there begins
 * with a new one.
 */
export const hasOtherBase = ({ base: before }: RunSpecification, { base: after }: RunSpecification): boolean =>
  before !== undefined && after !== undefined && before.sha256 !== after.sha256

export function requireContinuable({ directory, specification }: PlacedRun, changes: readonly Change[]): void {
  const isFixed = (key: string): boolean => FIXED.some(each => key === each || key.startsWith(`${each}.`))
  // No parameter of an adapter depends on its context, and a later round may bring longer examples.
  const free = [...OF_EXPERTS, ...(specification.model.kind === 'adapter' ? ['model.context'] : [])]
  const fixed = changes.filter(({ key }) => isFixed(key) && !free.includes(key))
  if (fixed.length === 0) return
  throw new MurmurError({
    code: 'RUN_MISMATCH',
    message: `${directory} holds run ${runId(specification)} ("${specification.name}"), which cannot continue with ${listChanges(fixed)}: start a new run in another --directory`,
    details: { path: directory, run: runId(specification), changes: fixed },
  })
}

export function swarmTokens({ tokens, othersTokens = {} }: PagedCheckpoint): number {
  return Object.values(othersTokens).reduce((sum, other) => sum + other, tokens)
}

/** Whether other peers have trained on a checkpoint's run. */
export const hadPartners = (state: PagedCheckpoint): boolean => swarmTokens(state) > state.tokens

/** Whether a checkpoint leaves nothing of its run to train. */
export function isFinished(state: PagedCheckpoint, { steps, tokens = Infinity }: RunSpecification): boolean {
  const { progress } = state
  if (progress?.result || progress?.done === 1) return true
  return state.step >= (progress?.steps ?? steps ?? Infinity) || swarmTokens(state) >= tokens
}
