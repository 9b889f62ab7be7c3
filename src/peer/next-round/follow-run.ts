import { existsSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import type { PrivacyOptions } from '../../compute/privacy/privacy-settings.ts'
import { latestPaged, writeCheckpoint } from '../checkpoint/checkpoint.ts'
import { type Continuation, changesOf, requireContinuable, stateFor } from '../checkpoint/place-run.ts'
import { openPrivacy } from '../checkpoint/privacy-file.ts'
import { type RunPaths, readRunSpecification, runPaths } from '../checkpoint/run-directory.ts'
import { runFeatures } from '../specification/run-features.ts'
import { runId } from '../specification/run-id.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { inheritSites } from './earlier-sites.ts'
import { replaceRun } from './replace-run.ts'

/** The ids of the runs that led to this one, the latest first. */
const lineageOf = ({ parent, ancestors = [] }: RunSpecification): string[] => (parent ? [parent, ...ancestors] : [])

/**
 * Takes a joiner's locked directory from its run to one that continues it, in a later round or with other settings.
 * @returns undefined if it holds no such run
 * @throws MurmurError `RUN_MISMATCH`, `CHECKPOINT_INVALID`, `STORAGE_FAILED`, `USAGE`
 */
export async function followRun(
  paths: RunPaths,
  next: RunSpecification,
  privacy: PrivacyOptions | undefined,
): Promise<Continuation | undefined> {
  const before = await readRunSpecification(paths)
  if (!before || !lineageOf(next).includes(runId(before))) return undefined
  const run = runId(before)
  const { state } = (await latestPaged(paths.checkpoints, { runId: run })) ?? {}
  if (!state) return undefined
  const changes = changesOf(before, next)
  requireContinuable({ directory: paths.root, specification: before }, changes)
  await openPrivacy(paths, privacy)
  const round = next.round === before.round ? undefined : next.round
  const { stages, slices, experts } = runFeatures(next)
  // All begin a round with the founder's model, since this site may have missed the last one's end. But a part may exist only here.
  const keepsState = next.parent === run && (round === undefined || stages || slices || experts)
  const earlier = await replaceRun(paths, next, async draft => {
    await inheritSites(paths, state, draft)
    if (keepsState) await writeCheckpoint(draft.checkpoints, stateFor(state, before, next), { keep: 1 })
  })
  return { run, step: state.step, changes, round, earlier }
}

/**
 * A joiner's default directory is named after the run that it first joined, but each round has another id.
 * @param fetchRun called only if other such directories exist
 * @returns the one beside `path` that holds this run or one that led to it; else `path`
 */
export async function joinerDirectory(
  path: string,
  run: string | undefined,
  fetchRun: () => Promise<RunSpecification>,
): Promise<string> {
  if (!run || !basename(path).startsWith(run) || existsSync(path)) return path
  const host = basename(path).slice(run.length)
  const held = new Map<string, string>()
  for (const name of await readdir(dirname(path)).catch(() => [])) {
    if (!/^[0-9a-f]{32}/.test(name) || name.slice(run.length) !== host) continue
    const other = join(dirname(path), name)
    const specification = await readRunSpecification(runPaths(other)).catch(() => undefined)
    if (specification) held.set(runId(specification), other)
  }
  const wanted = held.has(run) || held.size === 0 ? [run] : lineageOf(await fetchRun())
  return wanted.map(id => held.get(id)).find(Boolean) ?? path
}
