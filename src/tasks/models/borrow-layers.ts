import { freeMemory } from '../../core/machine/free-memory.ts'
import type { BorrowedBlocks, Lender } from '../../exchange/lending/borrowed-blocks.ts'
import type { DivisibleModel } from '../../pretrained/blocks/divisible-model.ts'
import { neededMemory } from '../../pretrained/blocks/needed-memory.ts'
import type { Offload } from '../../pretrained/open-model.ts'
import type { TaskContext } from '../context.ts'
import type { BorrowOptions } from '../options.ts'

export const EXPOSURE =
  'The hosts in --borrow get the activations of every prompt and answer, and can reconstruct the text from them'

/**
 * Returns the callback that offloads layers to the lenders of `--borrow` if the model does not fit in memory, or with
 * `--borrow-always`. Returns undefined without `--borrow`. A lender is a machine that runs `murmur lend`.
 */
export function offloadOf(
  context: TaskContext,
  { borrow, borrowAlways }: BorrowOptions,
  resources: AsyncDisposableStack,
  onBorrowed: (blocks: BorrowedBlocks) => void,
): Offload | undefined {
  if (!borrow) return undefined
  return async (model, sizes) => {
    const needed = neededMemory(model.network, sizes.weights, { blocks: model.network.blocks, hasEnds: true })
    if (borrowAlways || needed > freeMemory()) {
      const borrowed = await borrowLayers(context, model, borrow, sizes, resources)
      onBorrowed(borrowed)
      return borrowed
    }
    context.output.line(
      'The whole model fits on this machine, where it runs faster, so no layers are offloaded. Pass --borrow-always to offload them anyway',
    )
    return undefined
  }
}

/**
 * Borrows layers from one of the peers of `--borrow`, until `resources` are disposed of.
 * @param room the number of sequences, and the tokens of each, that the lender must have room for
 * @throws MurmurError see `visit` and `borrowBlocks`
 */
async function borrowLayers(
  { output, signal }: TaskContext,
  model: DivisibleModel,
  invitations: readonly string[],
  room: { sequences: number; context: number },
  resources: AsyncDisposableStack,
): Promise<BorrowedBlocks> {
  const { borrowBlocks } = await import('../../peer/answering/borrow-blocks.ts')
  const borrowed = await borrowBlocks(model, await visitLenders(invitations, resources), room, signal)
  resources.defer(() => borrowed.close())
  const { first, count } = borrowed.range
  output.line(`Offloading layers ${first}-${first + count - 1} of ${model.network.blocks.length}`)
  output.warn(EXPOSURE)
  return borrowed
}

/** Opens a transport for each invitation, until `resources` are disposed of. @throws MurmurError see `visit` */
export async function visitLenders(invitations: readonly string[], resources: AsyncDisposableStack): Promise<Lender[]> {
  const { parseInvitation } = await import('../../run/access/invitation.ts')
  const { visit } = await import('../../peer/observe.ts')
  const lenders = []
  for (const invitation of invitations.map(parseInvitation)) {
    const transport = await visit(invitation)
    resources.defer(() => transport.stop())
    lenders.push({ transport, address: invitation.address })
  }
  return lenders
}
