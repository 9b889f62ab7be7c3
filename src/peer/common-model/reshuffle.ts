import type { FamilyComponents, FamilyInit } from './averaged-model.ts'

/**
 * Gives a site that resumes or joins a secure run a new order of batches. Its steps since the checkpoint were in sums
 * already, and the same batches, repeated without one site, would expose that site's gradient.
 */
export async function reshuffle(
  { trainer, random, clock }: FamilyComponents,
  { resumed, introducer }: FamilyInit,
): Promise<void> {
  if (!(resumed || introducer) || trainer.paged) return // a user's loop draws its own
  const stream = random.fork(clock.date())
  const state = await trainer.save()
  // The first number is the epoch, or a word of the generator's state.
  const [, ...rest] = state.batches
  await trainer.restore({ ...state, batches: [stream.integer(2 ** 31), ...rest] })
}
