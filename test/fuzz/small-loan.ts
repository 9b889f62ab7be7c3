import type { Clock } from '../../src/core/time/clock.ts'
import { withDeadline } from '../../src/core/time/deadline.ts'
import { allFinite } from '../../src/core/vectors/vector.ts'
import { BlockLender } from '../../src/exchange/lending/block-lender.ts'
import { Loan } from '../../src/exchange/lending/loan.ts'
import type { PeerId, Transport } from '../../src/network/transport.ts'
import { RunningSums } from '../support/running-sums.ts'

interface LoanComponents {
  transport: Transport
  clock: Clock
}

const WIDTH = 3
const model = { model: 'ab'.repeat(32), context: 32, width: WIDTH }

/** Milliseconds for all questions of one borrower. */
const PATIENCE = 5000

/** Lends blocks of a model, for which running sums stand. */
export async function serveSmallLoans(components: LoanComponents): Promise<void> {
  const blocks = new RunningSums(WIDTH)
  await new BlockLender({ ...components, blocks }, { ...model, first: 1, count: 2, sequences: 16 }).start()
}

/** Borrows them for a prompt and its next token. @throws Error if it believed in values that are not finite */
export async function borrowSmallLoan(components: LoanComponents, peer: PeerId, signal: AbortSignal): Promise<void> {
  await withDeadline(components.clock, PATIENCE, `borrowing from ${peer}`, signal, async inner => {
    const loan = await Loan.open(components, peer, { ...model, sequences: 1 }, inner)
    try {
      for (const [length, added] of [[0, 4] as const, [4, 1] as const]) {
        const states = new Float32Array(added * WIDTH).fill(1)
        const computed = await loan.run({ first: 0, lengths: [length], states }, inner)
        if (!allFinite(computed)) throw new Error('The borrower believed in values that are not finite')
      }
    } finally {
      await loan.close()
    }
  })
}
