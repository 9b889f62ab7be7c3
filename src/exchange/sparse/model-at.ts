import type { LogCounts } from '../../core/log-counts.ts'
import { type LongVector, readRange, writeRange } from '../../core/long-vector.ts'
import { addExactly, onGrid } from './entries.ts'
import { inTurns } from './parts.ts'
import type { SharedSum, SparseComponents } from './shared-sum.ts'
import { decodeUpdate, type Update } from './update.ts'

/** The longest wait for updates that another site has, and that are still on their way here. */
const ARRIVAL_MS = 60_000

/**
 * Copies the shared model as it was at a version: see `SharedModel.copyAt`. Updates add exactly, so the later ones can
 * be taken out again.
 */
export async function copyModelAt(
  { sum, parts, clock }: SparseComponents & { sum: SharedSum },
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
      later.push(await decodeUpdate(stored.body, parts, clock, sum.simd))
    }
  const buffer = new Float32Array(Math.max(...parts.map(({ length }) => length)))
  for (const part of parts) {
    const values = buffer.subarray(0, part.length)
    await readRange(into, part.offset, values)
    const undone = later.flatMap(update => (update.part === part ? update.chunks : []))
    await inTurns(clock, undone, chunk =>
      addExactly(values, { ...chunk, low: -chunk.low, high: -chunk.high }, sum.simd),
    )
    // A value that only a later update touched has moved onto the grid here, but not at other sites.
    await inTurns(clock, part.chunks, ({ start, end }) => {
      for (let i = start; i < end; i++) values[i] = onGrid(values[i]!)
    })
    await writeRange(into, part.offset, values)
  }
  return version
}
