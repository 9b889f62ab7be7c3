import { Counter, Gauge, Registry } from 'prom-client'
import type { Cost } from '../../core/events/telemetry.ts'

type Labels = Readonly<Record<string, string>>

/** Returns costs as Prometheus metrics. What is unknown has no series. */
export function costMetrics(prefix: string, series: readonly { cost: Cost | null; labels?: Labels }[]): Registry {
  const registry = new Registry()
  const labelNames = [...Object.keys(series[0]?.labels ?? {}), 'estimated']
  const named = (name: string, help: string) => ({ name: `${prefix}_${name}`, help, labelNames, registers: [registry] })
  const cpu = new Counter(named('cpu_seconds_total', 'Processor time, user and system'))
  const joules = new Counter(named('energy_joules_total', 'Energy, measured or estimated'))
  const cpuPerToken = new Gauge(named('token_cpu_seconds', 'Mean processor time per token'))
  const bytesPerToken = new Gauge(named('token_sent_bytes', 'Mean bytes sent per token'))
  const joulesPerToken = new Gauge(named('token_energy_joules', 'Mean energy per token, measured or estimated'))
  for (const { cost, labels = {} } of series) {
    if (!cost) continue
    cpu.inc(labels, cost.cpuSeconds)
    if (cost.cpuSecondsPerToken !== null) cpuPerToken.set(labels, cost.cpuSecondsPerToken)
    if (cost.bytesPerToken !== null) bytesPerToken.set(labels, cost.bytesPerToken)
    if (!cost.energy) continue
    const marked = { ...labels, estimated: String(cost.energy.estimated) }
    joules.inc(marked, cost.energy.joules)
    if (cost.energy.joulesPerToken !== null) joulesPerToken.set(marked, cost.energy.joulesPerToken)
  }
  return registry
}
