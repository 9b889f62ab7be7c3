import { join } from 'node:path'
import { rawBytes } from '../../core/bytes/raw-bytes.ts'
import { sha256Of } from '../../core/bytes/sha256.ts'
import { MurmurError } from '../../core/errors.ts'
import { splitIndexOf } from '../../core/model/shard-layout.ts'
import { clearlyLowerLoss, criterionOf } from '../records/best-scores.ts'
import { nameOfCriterion } from '../records/criterion.ts'
import { readReport } from '../records/report-files.ts'
import { decimal } from '../records/report-table.ts'
import { type FoundCheckpoint, isStartingModel, latestCheckpoint, latestPaged, listCheckpoints } from './checkpoint.ts'
import { type PagedCheckpoint, readPagedCheckpoint, readProgress } from './checkpoint-file.ts'
import { runPaths } from './run-directory.ts'

/** A checkpoint may hold only some shards of a split model, so there the result that it has stored names the model. */
const hashOf = ({ state: { progress, parameters } }: FoundCheckpoint): string =>
  progress?.result?.shards ? progress.result.model : sha256Of(rawBytes(parameters))

/**
 * Returns the model that a run directory delivers: the one in best/ (of the lowest validation loss) if the run's report
 * names that, and otherwise the newest.
 * @param onNotice called whenever the report names best/, and for files that cannot be read
 * @throws MurmurError `FORMAT_TOO_NEW`
 */
export async function deliveredModel(
  directory: string,
  newest: FoundCheckpoint,
  onNotice: (message: string) => void,
): Promise<FoundCheckpoint> {
  const passOver = (error: unknown): undefined => {
    if (!(error instanceof MurmurError) || error.code === 'FORMAT_TOO_NEW') throw error
    onNotice(error.message)
  }
  const report = await readReport(directory).catch(passOver)
  // A directory that has trained on since its report was written delivers its newest model.
  if (!report?.bestModel || report.model !== hashOf(newest)) return newest
  const folder = join(directory, 'best')
  const best = await latestCheckpoint(folder, { runId: newest.state.runId }).catch(passOver)
  if (!best || hashOf(best) !== report.bestModel) {
    onNotice(lacksBestText(folder))
    return newest
  }
  const losses = clearlyLowerLoss(report.sites)
  const reason = losses
    ? `, whose validation ${nameOfCriterion(criterionOf(report.sites))} is ${decimal(losses.loss)} against the final model's ${decimal(losses.finalLoss)}`
    : ''
  const which = isStartingModel(best) ? 'starting model' : `model of step ${best.state.step}`
  onNotice(`Using the ${which} in ${folder}${reason}; for the final model, pass ${join(directory, 'checkpoints')}`)
  return best
}

/**
 * Returns the file in best/ that a run delivers in place of its final model, if any. It reads only headers, and says
 * nothing of what is damaged or missing: `deliveredModel` does, when the model is opened.
 * @param final the hash of the model that the directory's newest checkpoint has ended the run with
 */
export async function deliveredBest(directory: string, final: string | undefined): Promise<string | undefined> {
  const model = await bestInstead(directory, final)
  if (!model) return undefined
  const folder = join(directory, 'best')
  const [best] = await listCheckpoints(folder)
  const path = best && join(folder, best.name)
  const found = path === undefined ? undefined : await readProgress(path).catch(() => undefined)
  return found?.progress?.scored?.model === model ? path : undefined
}

/** Returns the hash of the model that a run's report names in place of this final one, if any. */
async function bestInstead(directory: string, final: string | undefined): Promise<string | undefined> {
  const report = final === undefined ? undefined : await readReport(directory).catch(() => undefined)
  return report?.model === final ? report?.bestModel : undefined
}

/**
 * Returns the state that a later run goes on from: the newest checkpoint, with the parameters of the delivered model.
 * `path` is that model's file, beside which the site's local state lies.
 * @throws MurmurError see `latestPaged`
 */
export async function deliveredState(
  directory: string,
  run: string,
): Promise<FoundCheckpoint<PagedCheckpoint> | undefined> {
  const newest = await latestPaged(runPaths(directory).checkpoints, { runId: run })
  if (!newest) return undefined
  const { model, shards } = newest.state.progress?.result ?? {}
  const path = await deliveredBest(directory, model)
  if (!path) {
    // A later host's final shard does not fit the others' best ones. Without `hosts` it fetches the right one.
    const isRejected = shards && splitIndexOf(newest.state.hosts?.[0] ?? '') && (await bestInstead(directory, model))
    return isRejected ? { ...newest, state: { ...newest.state, hosts: [] } } : newest
  }
  const { parameters } = await readPagedCheckpoint(path, { runId: run })
  // The optimizer's state belongs to the final model.
  return { ...newest, path, state: { ...newest.state, parameters, optimizer: {}, optimizerAge: 0 } }
}

export const lacksBestText = (folder: string): string =>
  `The run's best model is not in ${folder}, so this site uses the worse final model: copy that folder from a site that trained`
