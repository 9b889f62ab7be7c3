import type { PipelineEvent } from '../core/events/telemetry.ts'
import type { RunSpecification } from '../run/specification/schema.ts'
import { stageSettings } from '../run/specification/stage-settings.ts'
import { formatDuration, formatPercent } from './format.ts'

const STEPS = ['Every step flushes the pipeline', 'Gradients are one step stale, with predicted weights'] as const

/**
 * Says whether a run with pipeline stages flushes the pipeline in every step or uses stale gradients, and why.
 * @param measured the timing of the links, which decides under `staleness: auto`
 */
export function stalenessText(run: RunSpecification, measured?: Omit<PipelineEvent, 'type'>): string {
  const { staleness } = stageSettings(run)
  if (staleness === 'auto') {
    if (measured) return measuredStalenessText(measured)
    return `${STEPS[0]}, unless the first steps show that links are the limit; --set staleness=0 or 1 decides it`
  }
  return `${STEPS[staleness]}, as the run has staleness: ${staleness}${run.activations === 'float32' && !staleness ? ', which keeps float32 exact' : ''}`
}

export function measuredStalenessText({ staleness, linkShare, roundTripMs }: Omit<PipelineEvent, 'type'>): string {
  const time = `a pass spends ${formatDuration(roundTripMs)} on them, ${formatPercent(linkShare)} of its time`
  return `${STEPS[staleness]}, as links are ${staleness ? '' : 'not '}the limit: ${time}`
}
