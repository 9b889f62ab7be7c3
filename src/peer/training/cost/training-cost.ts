import type { Telemetry } from '../../../core/events/telemetry.ts'
import type { CostMeter } from './cost-meter.ts'

/**
 * Adds `cost` events to those of a training peer. Start-up and pauses do not count.
 * @param resumedTokens the tokens that the peer trained on in earlier sessions
 */
export function withTrainingCost(telemetry: Telemetry, meter: CostMeter, resumedTokens = 0): Telemetry {
  let counted = resumedTokens
  return {
    record(event) {
      if (event.type === 'step') {
        meter.count({ tokens: event.tokens - counted })
        counted = event.tokens
      } else if (event.type === 'exchange' || event.type === 'calls') meter.count({ bytes: event.bytesSent })
      else if (event.type === 'state') {
        if (event.state === 'training') meter.start(telemetry)
        else if (event.state !== 'lingering') meter.stop()
      }
      telemetry.record(event)
    },
  }
}
