import type { FamilyComponents, FamilyInit } from './averaged-model.ts'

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
