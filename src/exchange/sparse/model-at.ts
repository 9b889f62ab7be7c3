import type { LogCounts } from '../../core/events/log-counts.ts'
import { type LongVector, readRange, writeRange } from '../../core/vectors/long-vector.ts'
import { addExactly, onGrid } from './entries.ts'
import { inTurns } from './ranges.ts'
import type { SharedSum, SparseComponents } from './shared-sum.ts'
import { decodeUpdate, type Update } from './update.ts'

/** The longest wait for updates that another site has, and that are still on their way here. */
const ARRIVAL_MS = 60_000

/**
 * Copies the shared model as it was at a version: see `SharedModel.copyAt`. Updates add exactly, so the later ones can
 * be taken out again.
 */
export async function copyModelAt(
  { sum, ranges, clock }: SparseComponents & { sum: SharedSum },
  into: LongVector,
  wanted: LogCounts | undefined,
  signal: AbortSignal,
): Promise<LogCounts> {
  const lacksSome = (): boolean =>
    wanted?.base === sum.version.base && Object.entries(wanted.counts).some(([log, count]) => sum.count(log) < count)
  for (const end = clock.now() + ARRIVAL_MS; lacksSome() && clock.now() < end; signal.throwIfAborted())
    await sum.changed.wait(Math.ceil(end - clock.now()), signal)
  const version = await sum.copy(into)
  const later: Update[] = []
  for (const log of wanted?.base === version.base ? Object.keys(version.counts) : [])
    for (let count = version.counts[log]!; count > (wanted?.counts[log] ?? 0); version.counts[log] = --count) {
      const stored = sum.store.get(log, count - 1)
      if (!stored) break
      later.push(await decodeUpdate(stored.body, ranges, clock, sum.simd))
    }
  const buffer = new Float32Array(Math.max(...ranges.map(({ length }) => length)))
  for (const range of ranges) {
    const values = buffer.subarray(0, range.length)
    await readRange(into, range.offset, values)
    const undone = later.flatMap(update => (update.part === range ? update.chunks : []))
    await inTurns(clock, undone, chunk =>
      addExactly(values, { ...chunk, low: -chunk.low, high: -chunk.high }, sum.simd),
    )
    // A value that only a later update touched has moved onto the grid here, but not at other sites.
    await inTurns(clock, range.chunks, ({ start, end }) => {
      for (let i = start; i < end; i++) values[i] = onGrid(values[i]!)
    })
    await writeRange(into, range.offset, values)
  }
  return version
}
