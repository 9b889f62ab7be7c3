import type { Tokenising } from '../../../compute/data/tokens/tokenise.ts'
import type { Telemetry } from '../../../core/events/telemetry.ts'
import type { Clock } from '../../../core/time/clock.ts'

/** The milliseconds between two reports. Shorter work gets none. */
const EVERY_MS = 1000
/** A smaller corpus is not reported once it is done: the time went into loading the tokenizer. */
const LEAST_BYTES = 100_000

/** Records the progress of tokenising a corpus, once a second. */
export function tokenisingReport(telemetry: Telemetry, clock: Pick<Clock, 'now'>): (progress: Tokenising) => void {
  let last = clock.now()
  return ({ done, total, process, images }) => {
    if (clock.now() - last < EVERY_MS || (total < LEAST_BYTES && done === total)) return
    last = clock.now()
    const size = `${(total / 1e6).toFixed(1)} MB of ${images ? 'images' : 'text'}`
    const detail = `${images ? 'decoding' : 'tokenising'} ${size}`
    telemetry.record(
      process === undefined
        ? { type: 'state', state: 'starting', detail, fraction: total > 0 ? done / total : 1 }
        : { type: 'state', state: 'starting', detail: `waiting for process ${process}, which tokenises ${size}` },
    )
  }
}
