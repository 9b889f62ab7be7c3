import type { Clock } from '../../core/clock.ts'
import { copyLong } from '../../core/long-vector.ts'
import type { CommonMean } from '../../exchange/secure/common-mean.ts'
import type { FamilyComponents, FamilyInit } from './averaged-model.ts'
import type { CommonModel, Origin } from './common-model.ts'

// What both families with masks do.

/** Milliseconds for which a site waits for the mean that a candidate names, and between two looks at it. */
export const MEAN_MS = { most: 15_000, look: 100 }

/** Steps since the checkpoint were in sums already. Repeated without one site, the same batches would expose that site's. */
export async function reshuffle(
  { trainer, random, clock }: FamilyComponents,
  { resumed, introducer }: FamilyInit,
): Promise<void> {
  if (!(resumed || introducer) || trainer.paged) return // a user's loop draws its own
  const stream = random.fork(clock.date())
  const state = await trainer.save()
  // The first number is the epoch, or a part of the generator's state.
  const [, ...rest] = state.batches
  await trainer.restore({ ...state, batches: [stream.integer(2 ** 31), ...rest] })
}

/** `CommonModel.copyCandidate` for a secure mean, whose round may still be under way at this site. */
export async function copyMean(
  { clock, mean }: { clock: Clock; mean: CommonMean },
  ...[into, { generation = 0 }, signal]: Parameters<CommonModel['copyCandidate']>
): Promise<Origin | undefined> {
  for (const end = clock.now() + MEAN_MS.most; mean.generation < generation && clock.now() < end; )
    await clock.sleep(MEAN_MS.look, signal)
  if (!mean.values) return undefined
  const origin = { generation: mean.generation }
  await copyLong(into, mean.values)
  return origin
}
