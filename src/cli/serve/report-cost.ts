import { silentTelemetry, type Telemetry } from '../../core/telemetry.ts'
import type { CostMeter } from '../../peer/training/cost/cost-meter.ts'
import { costOf } from '../../run/records/cost-totals.ts'
import type { CommandContext } from '../command.ts'
import { costText } from '../cost-text.ts'
import { formatCount } from '../format.ts'

/** Measures a server's cost from now on, and prints a summary when disposed of. */
export function reportCost(
  { output }: CommandContext,
  meter: CostMeter,
  telemetry: Telemetry = silentTelemetry,
): Disposable {
  meter.start(telemetry)
  return {
    [Symbol.dispose]() {
      meter.stop()
      const cost = costOf(meter.totals)
      if (!cost?.tokens) return
      output.event({ type: 'summary', cost }, `Generated ${formatCount(cost.tokens)} tokens; ${costText(cost)}`)
    },
  }
}
