import { join } from 'node:path'
import { MurmurError } from '../../core/errors.ts'
import { endOf, rollbackOf, rollbacksIn } from '../../network/access/revocations.ts'
import { readRevocations } from '../../run/access/run-key.ts'
import { latestPaged, stateFolderOf, writeCheckpoint } from '../../run/checkpoint/checkpoint.ts'
import { readPagedCheckpoint } from '../../run/checkpoint/checkpoint-file.ts'
import { bareState } from '../../run/checkpoint/model-state.ts'
import { isDirectory } from '../../run/checkpoint/open-checkpoint.ts'
import { targetOf } from '../../run/checkpoint/rollback-target.ts'
import { readRunSpecification, runPaths } from '../../run/checkpoint/run-directory.ts'
import { copySiteState } from '../../run/checkpoint/site-state.ts'
import { runFeatures } from '../../run/specification/run-features.ts'
import { rulesOf } from '../member/rules.ts'
import { ownRun } from '../rounds/invite.ts'
import { orderRevocation, type Told } from './give-order.ts'

function refuse(message: string): never {
  throw new MurmurError({ code: 'USAGE', message })
}

/**
 * Orders all sites back to a saved model. That is copied first, since the peer may replace the original at any moment.
 * @param to a checkpoint or a folder of them. @default the best model
 * @throws MurmurError `USAGE`, `RUN_MISMATCH`, `CHECKPOINT_INVALID`, `STORAGE_FAILED`
 */
export async function orderRollback(
  directory: string,
  to: string | undefined,
  signal: AbortSignal,
): Promise<{ path: string; step: number; told: Told }> {
  const paths = runPaths(directory)
  const { run } = await ownRun(paths)
  const specification = (await readRunSpecification(paths)) ?? refuse(`${paths.root} holds no run`)
  const features = runFeatures(specification)
  if (features.stages || features.slices || features.experts || features.mixture || !rulesOf(specification).averages)
    refuse('A rollback needs sites that all hold the whole model, and average it')
  const expected = { runId: run }
  const best = join(paths.root, 'best')
  const last = (await latestPaged(paths.checkpoints, expected))?.state
  if (last?.progress?.result || (await readRevocations(paths))?.revoked.includes(endOf(run)))
    refuse(`The run has ended. If its sites validated, its best model is in ${best}`)
  if (!last?.hosts) refuse(`${paths.root} has not trained: give the order at a site that does, with a copy of run.key`)
  const found =
    to === undefined || (await isDirectory(to))
      ? await latestPaged(to ?? best, expected)
      : { path: to, state: await readPagedCheckpoint(to, expected) }
  if (!found)
    refuse(
      `${to ? `${to} holds no checkpoint` : 'No best model has been kept: the sites have not validated yet, or it is too large to send to all of them'}. Name one of ${paths.checkpoints} with --to`,
    )
  const { path, state } = found
  const { step, progress } = state
  if (to === undefined && progress?.scored?.isStart)
    refuse(
      `No better model than the starting one has been kept. Name it with --to ${best}, or one of ${paths.checkpoints}`,
    )
  // A model that was set aside may hold one site's own update, which a secure run must never send.
  if (!state.hosts || progress?.isLeftOut)
    refuse(
      `${path} is one site's own model: expected the best model, a checkpoint, or the model that a rollback gave up`,
    )
  const version = progress?.modelVersion ?? { done: progress?.done, position: step, sites: {} }
  const entry = async (): Promise<string> => {
    const rollbacks = 1 + rollbacksIn(await readRevocations(paths), run)
    const target = { ...state, ...bareState(step), progress: { sites: [], modelVersion: { ...version, rollbacks } } }
    const copy = await writeCheckpoint(join(paths.root, 'rollback'), target, { keep: 1, replacesNewer: true })
    await copySiteState(stateFolderOf(path), stateFolderOf(copy.path))
    return rollbackOf(run, rollbacks, targetOf(state))
  }
  return { path, step, told: await orderRevocation(directory, entry, signal) }
}
