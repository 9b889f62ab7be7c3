import { type Stats, unwatchFile, watchFile } from 'node:fs'
import type { StoredBase } from '../../../compute/models/frozen-model.ts'
import { type Telemetry, warn } from '../../../core/events/telemetry.ts'

/** Milliseconds between two looks at a file. Network file systems announce no changes, so they are polled. */
const EVERY_MS = 1000

/**
 * Warns once if a file with the base's weights changes while the peer runs. The cache may only link to the Hub's
 * files, and a backend that is short of memory reads them again in every step.
 */
export function watchBase(
  { tensors, transformers }: Pick<StoredBase, 'tensors' | 'transformers'>,
  telemetry: Telemetry,
): Disposable {
  const paths = new Set(Object.values({ ...tensors, ...transformers?.tensors }).map(({ path }) => path))
  const stop = (): void => {
    for (const path of paths) unwatchFile(path, listener)
  }
  const listener = (now: Stats, before: Stats): void => {
    // Adding or removing a hard link changes only the ctime.
    if (now.size === before.size && now.mtimeMs === before.mtimeMs) return
    stop()
    const message =
      "The base's files have been changed or removed, so further steps may be wrong: stop this peer, put the original back, and start it again"
    warn(telemetry, 'base-changed', message)
  }
  for (const path of paths) watchFile(path, { persistent: false, interval: EVERY_MS }, listener)
  return { [Symbol.dispose]: stop }
}
