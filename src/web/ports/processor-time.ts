// In browsers, this file replaces core/machine/processor-time.ts: see `browser` in package.json.

import type { ProcessorTime } from '../../core/machine/processor-time.ts'
import { encryptionMs } from './timed-encryption.ts'

/**
 * Estimates the processor time, which browsers do not tell, so that a peer can limit what its exchanges cost.
 * Encryption is most of what an exchange takes of its thread; the trainer keeps a core busy meanwhile.
 */
export function processorTime(): ProcessorTime {
  return { thread: encryptionMs(), process: performance.now() }
}

/** Does nothing, because a page starts no processes. */
export function addChildTime(_ms: number): void {}
