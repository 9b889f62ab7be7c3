import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { copyFile } from 'node:fs/promises'
import { sharesState } from '../../compute/optim/registry.ts'
import { MurmurError } from '../../core/errors.ts'
import { type Change, changesBetween, listChanges } from '../../core/settings/changes.ts'
import { storageError } from '../../core/storage.ts'
import { inheritRevocations } from '../access/run-key.ts'
import { readPersonalDetails, writePersonalDetails } from '../own-data/details-record.ts'
import { OF_EXPERTS } from '../specification/request.ts'
import { canonicalSpecification, runId } from '../specification/run-id.ts'
import { MOST_ANCESTORS, type RunSpecification } from '../specification/schema.ts'
import { listCheckpoints, writeCheckpoint } from './checkpoint.ts'
import type { PagedCheckpoint } from './checkpoint-file.ts'
import { deliveredState } from './delivered-model.ts'
import { descentAfter } from './ancestors.ts'
import { inheritSites } from './earlier-sites.ts'
import { inheritExpert } from './expert-file.ts'
import { isDirectory } from './open-checkpoint.ts'
import { inheritPrivacy } from './privacy-file.ts'
import { openRunDirectory, type RunPaths, readRunSpecification, runPaths } from './run-directory.ts'

/** A run and its directory. */
export interface PlacedRun {
  directory: string
  specification: RunSpecification
  /** Set if this start is the first to continue an earlier run. */
  continues?: Continuation
  /** The newest run that continues this one with other settings. */
  continuedBy?: Successor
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
  /** Where the earlier run's results are, if this run has taken over its directory. */
  earlier?: string | undefined
}

/**
 * Finds the directory for a run with these settings. A run with other settings continues the last one from the model
 * that it delivers, as a run of its own in the next directory: `runs/a`, `runs/a-2`, `runs/a-3`. See
 * docs/internals/decisions/changed-settings.md.
 * @param path the directory of the first run
 * @param isUnique whether a continuing run gets a random `origin.attempt`: see `newAttempt`
 * @throws MurmurError `RUN_MISMATCH` when the last run cannot continue with these settings; `CHECKPOINT_INVALID`,
 * `STORAGE_FAILED`, `SPECIFICATION_INVALID`
 */
export async function placeRun(path: string, given: RunSpecification, isUnique = false): Promise<PlacedRun> {
  const { round: _, ...asked } = given // only `beginRound` changes it
  const { runs, next } = await runsFrom(runPaths(path).root)
  const same = runs.findLast(({ specification }) => changesOf(specification, asked).length === 0)
  if (same) return { ...same, continuedBy: successorOf(same, runs) }
  const last = runs.at(-1)
  if (!last) return { directory: path, specification: asked }
  const isTrained = (await listCheckpoints(runPaths(last.directory).checkpoints)).length > 0
  return isTrained
    ? await continueRun(last, asked, next, isUnique)
    : { directory: last.directory, specification: asked }
}

function successorOf({ specification }: PlacedRun, runs: readonly PlacedRun[]): Successor | undefined {
  const next = runs.findLast(run => run.specification.parent === runId(specification))
  return next && { directory: next.directory, changes: changesOf(specification, next.specification) }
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

async function continueRun(
  last: PlacedRun,
  asked: RunSpecification,
  directory: string,
  isUnique: boolean,
): Promise<PlacedRun> {
  const run = runId(last.specification)
  const changes = changesOf(last.specification, asked)
  requireContinuable(last, changes)
  const source = await openRunDirectory(last.directory)
  try {
    const { state, path } = (await deliveredState(last.directory, run))!
    requireUnfinished(last, state, asked)
    const { round, origin: before } = last.specification
    const origin = {
      ...(isUnique && { attempt: newAttempt(), ...(before?.trial && { trial: before.trial }) }),
      ...(before?.descent && { descent: descentAfter(last.specification, last.specification) }),
      ...(before?.siteExpert && { siteExpert: true }),
    }
    const named = Object.keys(origin).length > 0 && { origin: { ...(!isUnique && asked.origin), ...origin } }
    const specification = { ...asked, ...lineageAfter(last.specification, round), ...named }
    await writeStart(directory, specification, stateFor(state, last.specification, specification), {
      paths: source.paths,
      state,
      checkpoint: path,
    })
    return { directory, specification, continues: { run, step: state.step, changes } }
  } finally {
    await source.close()
  }
}

/**
 * Returns a random `origin.attempt`, which tells a run from an earlier one with the same settings and parent, as after
 * a restored backup. Peers that start a run together, by a shared key or in public, must arrive at one id, so they have
 * an attempt only if their user sets it.
 */
export const newAttempt = (): string => randomBytes(8).toString('hex')

/** Fills the directory of a continuing run. The specification comes last: a directory that has one is complete. */
async function writeStart(
  path: string,
  specification: RunSpecification,
  state: PagedCheckpoint,
  source: Source & { checkpoint: string },
): Promise<void> {
  const directory = await openRunDirectory(path)
  try {
    await inheritSite(source, directory.paths)
    if (existsSync(source.paths.runKey)) await copyFile(source.paths.runKey, directory.paths.runKey)
    await inheritRevocations([source.paths], directory.paths, runId(specification))
    const first = await writeCheckpoint(directory.paths.checkpoints, state, { keep: 1 })
    await inheritExpert(source.checkpoint, first.path)
    await directory.claim(specification)
  } finally {
    await directory.close()
  }
}

interface Source {
  paths: RunPaths
  state: PagedCheckpoint
}

/** Makes the founder the same site in the next run, with the same identity, spent privacy budget and records. */
export async function inheritSite({ paths, state }: Source, to: RunPaths): Promise<void> {
  try {
    if (existsSync(paths.identity)) await copyFile(paths.identity, to.identity)
    await inheritPrivacy(paths, to)
    const details = await readPersonalDetails(paths.root)
    if (details) await writePersonalDetails(to.root, { ...details, completed: undefined })
    await inheritSites(paths, state, to)
  } catch (error) {
    throw storageError('write', to.root, error)
  }
}

/** Returns the keys that name a run's predecessors. Only a site that has missed a round needs more than the parent. */
export function lineageAfter(
  before: RunSpecification,
  round: number | undefined,
): Pick<RunSpecification, 'parent' | 'round' | 'ancestors'> {
  const ancestors = before.parent && [before.parent, ...(before.ancestors ?? [])].slice(0, MOST_ANCESTORS)
  return { parent: runId(before), ...(round && { round }), ...(round && ancestors && { ancestors }) }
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

/** @throws MurmurError `RUN_MISMATCH` if nothing is left to train */
function requireUnfinished(
  { directory, specification }: PlacedRun,
  state: PagedCheckpoint,
  asked: RunSpecification,
): void {
  const unit = asked.tokens === undefined ? 'steps' : 'tokens'
  const { [unit]: wanted = Infinity } = asked
  const done = unit === 'steps' ? state.step : swarmTokens(state)
  if (done < wanted) return
  const run = runId(specification)
  throw new MurmurError({
    code: 'RUN_MISMATCH',
    message: `Run ${run} in ${directory} has finished ${done} ${unit}, and the changed settings ask for ${wanted}: pass more --${unit} to continue it, --round ${(specification.round ?? 1) + 1} to train its result with a full budget, or another --directory to start a new run`,
    details: { path: directory, run, [unit]: wanted, done },
  })
}

export function swarmTokens({ tokens, othersTokens = {} }: PagedCheckpoint): number {
  return Object.values(othersTokens).reduce((sum, other) => sum + other, tokens)
}
