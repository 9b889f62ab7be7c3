import { join } from 'node:path'
import { MurmurError } from '../../core/errors.ts'
import { rawBytes } from '../../core/raw-bytes.ts'
import { sha256Of } from '../../core/sha256.ts'
import { clearlyLowerLoss } from '../records/best-scores.ts'
import { readReport } from '../records/report-files.ts'
import { decimal } from '../records/report-table.ts'
import { type FoundCheckpoint, latestCheckpoint } from './checkpoint.ts'

const hashOf = ({ state }: FoundCheckpoint): string => sha256Of(rawBytes(state.parameters))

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
    ? `, whose validation loss is ${decimal(losses.loss)} against the final model's ${decimal(losses.finalLoss)}`
    : ''
  onNotice(
    `Using the model of step ${best.state.step} in ${folder}${reason}; for the final model, pass ${join(directory, 'checkpoints')}`,
  )
  return best
}

export const lacksBestText = (folder: string): string =>
  `The run's best model is not in ${folder}, so this site uses the worse final model: copy that folder from a site that trained`
