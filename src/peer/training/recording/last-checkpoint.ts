import { withDeadline } from '../../../core/time/deadline.ts'
import type { SwarmMemberComponents } from '../../member/swarm-member.ts'

/**
 * The milliseconds for the last checkpoint. A busy machine needs several seconds, and a second Ctrl-C ends the wait. A
 * large checkpoint gets more, since cutting it short would lose the work since the one before.
 */
const LAST_CHECKPOINT_MS = 10_000
/** The same limit at the end of a run, where nobody has asked to stop and a busy disk must not cost the result. */
const FINAL_CHECKPOINT_MS = 60_000

/** The least write throughput, in bytes a millisecond. A slower disk counts as hung. */
const SLOWEST_DISK = 20_000

/**
 * The deadline runs in sleeps of this many milliseconds, so a stall of the whole process uses up at most one of them.
 * On a busy machine, the checkpoint stalls too.
 */
const NAP_MS = 100

/** Bounds the wait for the checkpoint with which a peer leaves. @throws MurmurError `TIMED_OUT` */
export async function withLastCheckpointDeadline(
  { clock, trainer }: SwarmMemberComponents,
  { isFinal }: { isFinal: boolean },
  write: () => Promise<void>,
): Promise<void> {
  const bytes = trainer.layout.length * 12 // parameters and two moments
  const ms = Math.ceil((isFinal ? FINAL_CHECKPOINT_MS : LAST_CHECKPOINT_MS) + bytes / SLOWEST_DISK)
  const naps = async (ms: number, signal?: AbortSignal): Promise<void> => {
    for (let left = ms; left > 0; left -= NAP_MS) await clock.sleep(Math.min(left, NAP_MS), signal)
  }
  await withDeadline({ sleep: naps }, ms, 'the last checkpoint', undefined, write)
}
