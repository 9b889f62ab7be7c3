import type { DataUnit } from '../core/data-unit.ts'
import type { Cost } from '../core/telemetry.ts'
import { formatRough } from './format.ts'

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
