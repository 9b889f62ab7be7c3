import { BlockRow } from '../../compute/lending/block-row.ts'
import { MurmurError } from '../../core/errors.ts'
import type { Clock } from '../../core/time/clock.ts'
import { BorrowedBlocks, type Lender } from '../../exchange/lending/borrowed-blocks.ts'
import type { Loan } from '../../exchange/lending/loan.ts'
import type { LaterStages } from '../../pretrained/blocks/open-stage.ts'
import { layersOf, type ModelStage, type StagedModel } from '../../pretrained/blocks/staged-model.ts'

export interface BorrowStagesComponents {
  clock: Clock
  /** The peers that each lend one stage. They may come in any order, and several may lend the same stage. */
  lenders: readonly Lender[]
  /** Called when a host begins to compute a stage, also in place of a lost one. */
  onHost(stage: ModelStage, loan: Pick<Loan, 'peer' | 'trained'>): void
}

/**
 * Lets a site generate with a model that is split into pipeline stages: finds a host to compute each stage after the
 * first, and borrows from them until `resources` are disposed of.
 * @param room the sequences to reserve. Without a `context`, it is the longest that the model and all hosts take
 * @throws MurmurError `USAGE` if no host lends a stage; see `BorrowedBlocks.open`
 */
export async function borrowStages(
  { clock, lenders, onHost }: BorrowStagesComponents,
  { stages, width, model }: StagedModel,
  room: { sequences: number; context: number | undefined },
  resources: AsyncDisposableStack,
  signal: AbortSignal,
): Promise<LaterStages & Pick<BorrowedBlocks, 'checkLender'>> {
  const row = new BlockRow()
  const all: BorrowedBlocks[] = []
  let { context = model.context } = room
  for (const stage of stages.slice(1)) {
    const components = { clock, lenders, onLoan: (loan: Loan) => onHost(stage, loan) }
    const needed = { model: stage.id, range: stage.range, sequences: room.sequences, context, width }
    const init = { ...needed, takesLessContext: room.context === undefined }
    const borrowed = await BorrowedBlocks.open(components, init, signal).catch((error: unknown) => {
      throw error instanceof MurmurError && !signal.aborted ? lacking(stage, error) : error
    })
    resources.defer(() => borrowed.close())
    context = borrowed.context
    row.add(borrowed)
    all.push(borrowed)
  }
  // Every stage is checked, so that all lost ones are replaced at once.
  const checkLender = (): boolean => !all.map(each => each.checkLender()).includes(false)
  return { run: step => row.run(step), context, checkLender }
}

function lacking({ name, range }: ModelStage, cause: MurmurError): MurmurError {
  const stage = `${name} of this run (layers ${layersOf(range)})`
  const remedy = `On a host of ${name}, run \`murmur lend <its run directory>\`, and add --borrow with the invitation that it prints`
  const details = { ...cause.details, stage: name }
  if (cause.details.reason === 'model')
    return new MurmurError({ code: 'USAGE', message: `No host in --borrow lends ${stage}. ${remedy}`, details })
  const message = `Cannot borrow ${stage}: ${cause.message}${cause.code === 'PEER_UNREACHABLE' ? `. ${remedy}` : ''}`
  return new MurmurError({ code: cause.code, message, details, cause })
}
