import type { Tokenising } from '../../compute/data/tokenise.ts'
import { systemClock } from '../../core/clock.ts'
import { tokenisingReport } from '../../peer/starting/setup/tokenising-report.ts'
import { recorder } from '../../run/records/recorder.ts'
import type { Reporter } from '../task-context.ts'

/** Shows the progress of tokenising during `task`, for commands without a peer. */
export async function showTokenising<T>(
  output: Reporter,
  task: (onTokenising: (progress: Tokenising) => void) => Promise<T>,
): Promise<T> {
  const view = await output.peerProgress({ shape: 'peer' })
  try {
    return await task(tokenisingReport(recorder({ clock: systemClock, sinks: [view] }, 'this command'), systemClock))
  } finally {
    view.stop()
  }
}
