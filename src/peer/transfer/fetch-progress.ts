import prettyBytes from 'pretty-bytes'
import prettyMilliseconds from 'pretty-ms'
import type { Clock } from '../../core/time/clock.ts'

/** Called with the bytes that have arrived, for every chunk. */
export type OnProgress = (done: number, total: number) => void

const EVERY_MS = 1000

/** The number of reports over which the rate is averaged. */
const RATE_SAMPLES = 10

/** Reports a transfer once a second, as "2.5 MB of 10 MB, 250 kB/s, 30s left". Shorter transfers report nothing. */
export function fetchProgress(clock: Pick<Clock, 'now'>, report: (text: string, fraction: number) => void): OnProgress {
  let samples: { time: number; done: number }[] = []
  return (done, total) => {
    const time = clock.now()
    const first = samples[0]
    const last = samples.at(-1)
    // A transfer may resume in the middle, or start over with another source.
    if (!first || !last || done <= last.done) samples = [{ time, done }]
    else if (time - last.time >= EVERY_MS) {
      samples = [...samples.slice(1 - RATE_SAMPLES), { time, done }]
      const perSecond = (1000 * (done - first.done)) / (time - first.time)
      const left = prettyMilliseconds(1000 * Math.ceil((total - done) / perSecond), { unitCount: 2 })
      report(`${prettyBytes(done)} of ${prettyBytes(total)}, ${prettyBytes(perSecond)}/s, ${left} left`, done / total)
    }
  }
}
