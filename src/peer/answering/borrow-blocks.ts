import { MurmurError } from '../../core/errors.ts'
import { systemClock } from '../../core/time/clock.ts'
import { BorrowedBlocks, type Lender } from '../../exchange/lending/borrowed-blocks.ts'
import type { DivisibleModel } from '../../pretrained/blocks/divisible-model.ts'
import { modelHash } from '../../run/model-files/converted-folder.ts'

/**
 * Finds a peer that computes some transformer blocks of a model for this one during inference.
 * @param context the longest sequence, in tokens
 * @throws MurmurError see `BorrowedBlocks.open`
 */
export async function borrowBlocks(
  { path, network }: DivisibleModel,
  lenders: readonly Lender[],
  { sequences, context }: { sequences: number; context: number },
  signal: AbortSignal,
): Promise<BorrowedBlocks> {
  const needed = { model: await modelHash(path, signal), sequences, context, width: network.width }
  const borrowed = await BorrowedBlocks.open({ clock: systemClock, lenders }, needed, signal)
  const { first, count } = borrowed.range
  if (first + count <= network.blocks.length) return borrowed
  await borrowed.close()
  const message = `A peer lends the layers ${first} to ${first + count - 1} of a model that has ${network.blocks.length}`
  throw new MurmurError({ code: 'MESSAGE_INVALID', message })
}
