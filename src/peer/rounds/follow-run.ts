import type { PrivacyOptions } from '../../compute/privacy/privacy-settings.ts'
import { MurmurError } from '../../core/errors.ts'
import { lineageOf, readHistory } from '../../run/checkpoint/ancestors.ts'
import { latestPaged, writeCheckpoint } from '../../run/checkpoint/checkpoint.ts'
import type { PagedCheckpoint } from '../../run/checkpoint/checkpoint-file.ts'
import { deliveredState } from '../../run/checkpoint/delivered-model.ts'
import { inheritSites } from '../../run/checkpoint/earlier-sites.ts'
import { inheritLocalState } from '../../run/checkpoint/inherit-local-state.ts'
import { openPrivacy } from '../../run/checkpoint/privacy-file.ts'
import { replaceRun } from '../../run/checkpoint/replace-run.ts'
import type { RunPaths } from '../../run/checkpoint/run-directory.ts'
import { wasTrainedAlone } from '../../run/checkpoint/sharing.ts'
import { currentRound, readRound, type StoredRound, storedRounds } from '../../run/checkpoint/stored-rounds.ts'
import {
  type Continuation,
  changesOf,
  hadPartners,
  hasOtherBase,
  requireContinuable,
  stateFor,
} from '../../run/checkpoint/successor.ts'
import { runFeatures } from '../../run/specification/run-features.ts'
import { runId } from '../../run/specification/run-id.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { startsOver } from '../../run/specification/starts-over.ts'
import { keyText, readTerms, requireTerms, type TermsInit } from './terms.ts'

interface FollowInit extends Omit<TermsInit, 'isTrained'> {
  privacy: PrivacyOptions | undefined
  /** The public key in the site's ticket. */
  key: Uint8Array | undefined
}

/**
 * Takes a joiner's locked directory from its run to one that continues it, in a later round or with other settings, if
 * the site's terms (the settings that its operator has agreed to) allow that.
 * @returns undefined if the directory holds no run that `next` continues
 * @throws MurmurError `TERMS_REFUSED`, `RUN_MISMATCH`, `CHECKPOINT_INVALID`, `STORAGE_FAILED`, `USAGE`
 */
export async function followRun(
  paths: RunPaths,
  next: RunSpecification,
  { privacy, key, ...consent }: FollowInit,
): Promise<Continuation | undefined> {
  const present = await readRound(paths.root)
  const isTrained = present?.checkpoint !== undefined
  const isSame = present?.run === runId(next)
  // A founder that restored a backup does not know the rounds since, but it has the same key.
  const hasSameKey = key !== undefined && (await readTerms(paths.root)).accepted?.key === keyText(key)
  const follows = present && !isSame && (lineageOf(next).includes(present.run) || (hasSameKey && next.parent))
  if (isTrained && !isSame && !follows) return undefined // `claim` refuses it
  if (isTrained && isSame) await refuseRehearsal(paths, present.run)
  await requireTerms(paths.root, { specification: next, key: keyText(key) }, { ...consent, isTrained })
  if (!follows || !(isTrained || (await currentRound(paths.root)))) return undefined
  const { run, specification: before } = present
  const { state } = (await latestPaged(paths.checkpoints, { runId: run })) ?? {}
  const changes = changesOf(before, next)
  const isMoved = hasOtherBase(before, next)
  if (!isMoved && !startsOver(next)) requireContinuable({ directory: paths.root, specification: before }, changes)
  await openPrivacy(paths, privacy)
  const round = next.round === before.round && lineageOf(next).includes(run) ? undefined : next.round
  const start = (await storedRounds(paths.root)).findLast(({ model }) => model && model === next.origin?.model)
  const from = start && start.round + 1 !== next.round ? start.round : undefined
  const kept = await stateToCarryOver(paths, present, next)
  const earlier = await replaceRun(paths, next, async draft => {
    await inheritSites(paths, state ?? {}, draft)
    const first = kept && (await writeCheckpoint(draft.checkpoints, kept, { keep: 1 }))
    await inheritLocalState(next, await readHistory(paths.root), { folder: draft.root, checkpoint: first?.path })
  })
  return {
    run,
    step: state?.step ?? 0,
    changes,
    round,
    from,
    earlier,
    ...(isMoved && !start && { hasOtherBase: true }),
    ...(startsOver(next) && { startsOver: true }),
  }
}

/**
 * Refuses a directory that has trained this very run only alone. Joining would resume that, and the site's rehearsal
 * would count as its steps.
 * @throws MurmurError `RUN_MISMATCH`
 */
async function refuseRehearsal({ root, checkpoints }: RunPaths, run: string): Promise<void> {
  const state = (await wasTrainedAlone(root)) ? (await latestPaged(checkpoints, { runId: run }))?.state : undefined
  if (!state?.step || hadPartners(state)) return
  const message = `${root} has used ${state.step} of this run's steps alone: join with another --directory`
  throw new MurmurError({ code: 'RUN_MISMATCH', message, details: { path: root } })
}

/**
 * Returns the state that the site takes into the next run, if any. All begin a round with the founder's model, since
 * this site may have missed the last one's end. But a stage, slice or expert may exist only here, and a run that
 * extends the same round goes on from the site's own state.
 */
async function stateToCarryOver(
  { root }: RunPaths,
  present: StoredRound,
  next: RunSpecification,
): Promise<PagedCheckpoint | undefined> {
  const { stages, slices, experts } = runFeatures(next)
  const isExtended = next.parent === present.run && next.round === present.specification.round
  if (startsOver(next) || !(isExtended || stages || slices || experts)) return undefined
  const start = next.origin?.model
  const source = (await storedRounds(root)).findLast(({ model, run }) =>
    start ? model === start : run === next.parent,
  )
  if (!source || hasOtherBase(source.specification, next)) return undefined
  const found = await deliveredState(source.directory, source.run)
  return found && stateFor(found.state, source.specification, next)
}
