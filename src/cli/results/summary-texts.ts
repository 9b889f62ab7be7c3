import { join } from 'node:path'
import type { DataUnit } from '../../core/events/data-unit.ts'
import type { Cost } from '../../core/events/telemetry.ts'
import { lacksBestText } from '../../run/checkpoint/delivered-model.ts'
import { bestModelText } from '../../run/records/best-scores.ts'
import type { PeerSummary } from '../../run/records/summary.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { formatRough } from '../../tasks/format.ts'

/** Says which model the commands will take from the directory, where best/ has a lower loss than the final one. */
export function bestText(
  { best, report }: PeerSummary,
  { model }: RunSpecification,
  directory: string,
): string | undefined {
  const folder = join(directory, 'best')
  if (report?.bestModel && !best?.isUsed) return lacksBestText(folder)
  if (!best) return undefined
  const users = model.kind === 'external' ? 'the loop and murmur_mesh.load' : 'serve, export, generate and evaluate'
  const found = bestModelText(best, folder)
  return best.isUsed
    ? `${found}, so ${users} use it; for the final model, pass ${join(directory, 'checkpoints')}`
    : `${found}; ${users} use the final model unless you pass that folder`
}

/**
 * Formats a cost, such as "per token: 0.120 ms of CPU, 78.1 bytes sent, 0.00360 J (rapl)". A peer without tokens of its
 * own, such as the host of a later pipeline stage, gets totals instead.
 */
export function costText(
  { cpuSeconds, cpuSecondsPerToken, bytesPerToken, energy }: Cost,
  unit: DataUnit = 'token',
): string {
  const [cpu, joules] =
    cpuSecondsPerToken === null
      ? [`in total: ${formatRough(cpuSeconds)} s`, energy?.joules]
      : [`per ${unit}: ${formatRough(1000 * cpuSecondsPerToken)} ms`, energy?.joulesPerToken]
  return [
    `${cpu} of CPU`,
    bytesPerToken && `${formatRough(bytesPerToken)} bytes sent`,
    joules && `${formatRough(joules)} J (${energy?.sources.join(', ')})`,
  ]
    .filter(Boolean)
    .join(', ')
}
