import { existsSync } from 'node:fs'
import { copyFile } from 'node:fs/promises'
import type { PrivacyOptions } from '../../compute/privacy/privacy-settings.ts'
import { storageError } from '../../core/files/storage.ts'
import type { SharedWith } from '../../core/model/audience.ts'
import { inheritRevocations } from '../access/run-key.ts'
import { readHistory } from '../checkpoint/ancestors.ts'
import { writeCheckpoint } from '../checkpoint/checkpoint.ts'
import type { PagedCheckpoint } from '../checkpoint/checkpoint-file.ts'
import { deliveredState } from '../checkpoint/delivered-model.ts'
import { inheritSites } from '../checkpoint/earlier-sites.ts'
import { inheritExpert } from '../checkpoint/expert-file.ts'
import { inheritLocalState } from '../checkpoint/inherit-local-state.ts'
import { inheritPrivacy, openPrivacy } from '../checkpoint/privacy-file.ts'
import { earlierInDraft, replaceRun } from '../checkpoint/replace-run.ts'
import { openDirectory, type RunPaths, runPaths } from '../checkpoint/run-directory.ts'
import { readRecordedSharing, recordSharing } from '../checkpoint/sharing.ts'
import { storedRounds, writeAdopted } from '../checkpoint/stored-rounds.ts'
import { type Continuation, changesOf, stateFor } from '../checkpoint/successor.ts'
import { readPersonalDetails, writePersonalDetails } from '../own-data/details-record.ts'
import { runId } from '../specification/run-id.ts'
import type { Extension, Opening } from './decide-opening.ts'
import type { NextRound } from './decide-round.ts'
import type { StartRequest } from './read-directory.ts'

// The third step of opening a run.

interface WriteInit extends Pick<StartRequest, 'announced'> {
  privacy?: PrivacyOptions | undefined
}

/**
 * Gives a run that continues another what it inherits. A new or resumed run needs nothing but its directory's `claim`.
 * @throws MurmurError `CHECKPOINT_INVALID`, `STORAGE_FAILED`, `USAGE`; see `openRunDirectory`
 */
export async function writeOpening(opening: Opening, init: WriteInit): Promise<Continuation | undefined> {
  if (opening.kind === 'extend') return await writeExtension(opening)
  return opening.kind === 'round' ? await writeRound(opening, init) : undefined
}

async function writeExtension({ directory, specification, last }: Extension): Promise<Continuation> {
  await using locks = new AsyncDisposableStack()
  const { paths: source } = await openDirectory(last.directory, locks)
  const { state, path } = (await deliveredState(last.directory, last.run))!
  const next = await openDirectory(directory, locks)
  await inheritSite(source, state, next.paths)
  if (existsSync(source.runKey)) await copyFile(source.runKey, next.paths.runKey)
  await inheritRevocations([source], next.paths, runId(specification))
  const first = stateFor(state, last.specification, specification)
  await inheritExpert(path, (await writeCheckpoint(next.paths.checkpoints, first, { keep: 1 })).path)
  // The specification comes last: a directory that has one is complete.
  await next.claim(specification)
  return { run: last.run, step: state.step, changes: changesOf(last.specification, specification) }
}

async function writeRound(
  { directory, specification, last, start, isMoved, withheldFor }: NextRound,
  { privacy, announced }: WriteInit,
): Promise<Continuation> {
  await using locks = new AsyncDisposableStack()
  const paths = runPaths(directory)
  for (const each of new Set([paths.root, last.directory])) await openDirectory(each, locks)
  const source = runPaths(last.directory)
  const state = start && (await deliveredState(start.directory, start.run))!.state
  await openPrivacy(source, privacy)
  const history = await readHistory(last.directory)
  const archive = await replaceRun(paths, specification, async next => {
    await inheritSite(source, state ?? {}, next)
    await inheritRevocations([paths, source], next, runId(specification), announced?.removed)
    // The current model is announced and handed to enrolled sites, so one that must stay at home cannot be it.
    if (!start && (withheldFor || !history.current))
      await writeAdopted(next.root, { model: null, round: specification.round! - 1 })
    if (withheldFor) await withholdRounds(paths.root, next.root, withheldFor)
    if (!start || !state || isMoved) return
    const first = stateFor(state, start.specification, specification)
    const { path: checkpoint } = await writeCheckpoint(next.checkpoints, first, { keep: 1 })
    // `--weights` may name a round of a copy of the directory, which this one no longer stores.
    const rounds = [...history.rounds.filter(kept => kept.directory !== start.directory), start]
    await inheritLocalState(specification, { ...history, rounds }, { folder: next.root, checkpoint })
  })
  return {
    run: last.run,
    step: state?.step ?? 0,
    changes: changesOf((start ?? last).specification, specification),
    round: specification.round,
    from: start?.directory === last.directory ? undefined : start?.round,
    earlier: source.root === paths.root ? archive : source.root,
    ...(isMoved && { hasOtherBase: true }),
    ...(!start && { startsOver: true }),
  }
}

/** Records the audience of a directory's earlier models beside each, as the directory's own is about to widen. */
async function withholdRounds(root: string, draft: string, audience: SharedWith): Promise<void> {
  for (const { directory } of await storedRounds(root)) {
    const folder = directory === root ? earlierInDraft(draft) : directory
    if (!(await readRecordedSharing(folder))) await recordSharing(folder, audience)
  }
}

/** Makes the founder the same site in the next run, with the same identity, spent privacy budget and records. */
async function inheritSite(paths: RunPaths, state: Pick<PagedCheckpoint, 'progress'>, to: RunPaths): Promise<void> {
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
