import { join } from 'node:path'
import { sourceCommit, version } from '../core/version.ts'
import type { CellRecord } from './cell-record.ts'
import { computeExperiment } from './compute-experiment.ts'
import type { ExperimentResult } from './experiment-options.ts'
import { runFidelity } from './fidelity/run-fidelity.ts'
import type { PreparedExperiment } from './prepare-experiment.ts'
import type { ExperimentProgress } from './recorded-cells.ts'
import { renderSummary } from './report/write-report.ts'

export interface ConductInit {
  signal: AbortSignal
  onProgress(progress: ExperimentProgress): void
  onWarning(message: string): void
  /** With `fidelity`, receives the name of each real cell before it is simulated. */
  onReplay?(name: string): void
}

export interface ConductedExperiment {
  result: ExperimentResult
  /** The results in a few columns and sentences. An experiment on `fidelity` has that in their place. */
  summary?: ReturnType<typeof renderSummary>
}

/**
 * Runs the cells of a prepared experiment that have no record yet, writes its report, and returns its answer.
 * @throws MurmurError see `computeExperiment` and `runFidelity`
 */
export async function conductExperiment(
  { plan, directory, parallel, openRunner }: PreparedExperiment,
  { signal, onProgress, onWarning, onReplay = () => {} }: ConductInit,
): Promise<ConductedExperiment> {
  const versions = { commit: await sourceCommit(), murmur: version() }
  const common = { directory, versions, signal, onProgress, onOtherVersion: warnOfVersions(onWarning) }
  const named = { experiment: plan.name, question: plan.question, directory }
  if (plan.fidelity && openRunner) {
    const outcome = await runFidelity(plan, { ...common, ...plan.fidelity, openRunner, onReplay })
    for (const { arm, seed, status, reason } of outcome.records)
      if (status === 'failed') onWarning(`${arm}, seed ${seed}: ${reason}`)
    return { result: { ...named, ...outcome, figures: [], chosen: [] } }
  }
  const timeLabel = openRunner && 'time'
  const { records, chosen, report } = await computeExperiment(plan, { ...common, parallel, timeLabel, openRunner })
  const summary = renderSummary({ specification: { ...plan, timeLabel }, records })
  for (const warning of summary.warnings) onWarning(warning)
  const figures = summary.figures.map(path => join(directory, path))
  return { result: { ...named, answer: summary.answer, report, figures, chosen, records: summary.records }, summary }
}

/** Warns once of each other version whose records are not used. */
function warnOfVersions(onWarning: ConductInit['onWarning']): (versions: CellRecord['versions']) => void {
  const named = new Set<string>()
  return ({ murmur, commit }) => {
    const other = JSON.stringify(commit ? `${murmur} ${commit}` : murmur)
    if (!named.has(other)) onWarning(`The cells of murmur ${other} are not reused, since this is another version`)
    named.add(other)
  }
}
