import { discard } from '../../core/debug-log.ts'
import { MurmurError } from '../../core/errors.ts'
import type { BlockRange, BlockStep, LentBlocks } from '../../core/model/lent-blocks.ts'
import type { Clock } from '../../core/time/clock.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import { allFinite } from '../../core/vectors/vector.ts'
import type { Transport } from '../../network/transport.ts'
import { Loan, type LoanInit } from './loan.ts'
import { MOST_TOKENS } from './protocol.ts'
import { SentStates } from './sent-states.ts'

/** A peer that may lend. */
export interface Lender {
  transport: Transport
  address: string
}

export interface BorrowedBlocksComponents {
  clock: Clock
  /** The peers that may lend, in the order in which they are asked. */
  lenders: readonly Lender[]
  /** Called with the first loan, and with each that replaces it. */
  onLoan?(loan: Loan): void
}

export interface BorrowedBlocksInit extends LoanInit {
  /** The blocks that are needed. @default those of the first lender */
  range?: BlockRange
  /** Whether the first lender's shorter context is accepted instead of `context`. @default false */
  takesLessContext?: boolean
}

/** The milliseconds allowed for reaching a lender. */
const DIALLING_MS = 10_000

/**
 * Transformer blocks that another peer, the *lender*, computes for this one during inference. If the lender fails, the
 * next one is sent the same hidden states to rebuild the KV cache, and generation goes on.
 */
export class BorrowedBlocks implements LentBlocks {
  readonly range: BlockRange
  /** The longest sequence, in tokens. */
  readonly context: number
  readonly #c: BorrowedBlocksComponents
  readonly #init: BorrowedBlocksInit
  readonly #sent: SentStates
  readonly #closed = new AbortController()
  #loan: Loan | undefined
  /** The search for another lender that is under way. */
  #borrowing: Promise<Loan> | undefined
  /** The index of the current lender, or of the one that is asked next. */
  #next: number

  private constructor(components: BorrowedBlocksComponents, init: LoanInit, { loan, lender }: FoundLoan) {
    this.range = loan.blocks
    this.#c = components
    this.context = Math.min(init.context, loan.context)
    this.#init = { ...init, context: this.context, range: this.range }
    this.#sent = new SentStates(init.width)
    this.#loan = loan
    this.#next = lender
  }

  /**
   * Asks the lenders one after the other, and borrows from the first that agrees.
   * @throws MurmurError see `Loan.open`
   */
  static async open(
    components: BorrowedBlocksComponents,
    init: BorrowedBlocksInit,
    signal: AbortSignal,
  ): Promise<BorrowedBlocks> {
    const asked = init.takesLessContext ? { ...init, context: 1 } : init
    return new BorrowedBlocks(components, init, await findLoan(components, asked, 0, signal))
  }

  /**
   * Passes hidden states through the borrowed blocks.
   * @throws MurmurError `VALUES_INVALID` if the states are not finite; `PEER_UNREACHABLE` if no lender is left
   */
  async run(step: BlockStep): Promise<Float32Array> {
    if (!allFinite(step.states)) {
      throw new MurmurError({ code: 'VALUES_INVALID', message: 'The model computed values that are not finite' })
    }
    this.#sent.remember(step)
    const { signal } = this.#closed
    for (let attempt = 0; ; attempt++) {
      let loan: Loan | undefined
      try {
        loan = this.#loan ?? (await this.#borrowAgain())
        await this.#catchUp(loan, step, signal)
        return await loan.run(step, signal)
      } catch (error) {
        signal.throwIfAborted()
        if (loan) this.#forget(loan)
        if (!loan || attempt === this.#c.lenders.length) throw this.#lost(error as Error)
      }
    }
  }

  /**
   * Returns whether a lender is connected. If none is, this also begins to look for one, because a server that fails
   * its health check gets no request that would.
   */
  checkLender(): boolean {
    const loan = this.#loan
    if (loan && this.#c.lenders[this.#next]!.transport.connected().includes(loan.peer)) return true
    if (loan) this.#forget(loan)
    if (!this.#closed.signal.aborted) this.#borrowAgain().catch(discard('looking for a lender'))
    return false
  }

  async close(): Promise<void> {
    this.#closed.abort(new MurmurError({ code: 'CANCELLED', message: 'The model was closed' }))
    await this.#loan?.close()
  }

  #forget(loan: Loan): void {
    if (this.#loan !== loan) return
    this.#loan = undefined
    this.#next++
  }

  #borrowAgain(): Promise<Loan> {
    this.#borrowing ??= findLoan(this.#c, this.#init, this.#next, this.#closed.signal)
      .then(({ loan, lender }) => {
        this.#loan = loan
        this.#next = lender
        return loan
      })
      .finally(() => {
        this.#borrowing = undefined
      })
    return this.#borrowing
  }

  /** Replays the earlier tokens of these sequences to a lender that has not cached them. */
  async #catchUp(loan: Loan, { first, lengths }: BlockStep, signal: AbortSignal): Promise<void> {
    for (const [i, length] of lengths.entries()) {
      const sequence = first + i
      for (let known = loan.known[sequence]!; known < length; known = loan.known[sequence]!) {
        const states = this.#sent.of(sequence, known, Math.min(known + MOST_TOKENS, length))
        await loan.run({ first: sequence, lengths: [known], states }, signal)
      }
    }
  }

  #lost(cause: Error): MurmurError {
    const { first, count } = this.range
    const message = `No peer lends the layers ${first} to ${first + count - 1} any more: ${cause.message}`
    return new MurmurError({ code: 'PEER_UNREACHABLE', message, cause })
  }
}

interface FoundLoan {
  loan: Loan
  /** The lender's index in `lenders`. */
  lender: number
}

/** Asks each lender once, beginning at the index `next`, and returns the first loan of the right blocks. */
async function findLoan(
  { clock, lenders, onLoan }: BorrowedBlocksComponents,
  { range, ...init }: BorrowedBlocksInit,
  next: number,
  signal: AbortSignal,
): Promise<FoundLoan> {
  let failure: unknown
  for (let i = 0; i < lenders.length; i++) {
    const lender = (next + i) % lenders.length
    const { transport, address } = lenders[lender]!
    try {
      const peer = await withDeadline(clock, DIALLING_MS, `dialling ${address}`, signal, inner =>
        transport.dial(address, inner),
      )
      const loan = await Loan.open({ transport, clock }, peer, init, signal)
      if (!range || (loan.blocks.first === range.first && loan.blocks.count === range.count)) {
        onLoan?.(loan)
        return { loan, lender }
      }
      failure = new MurmurError({ code: 'MODEL_MISMATCH', message: `Peer ${peer} lends other layers` })
      await loan.close()
    } catch (error) {
      signal.throwIfAborted()
      // The lenders of other stages refuse too, which says less than the failure of the right one.
      if (!failure || !(error instanceof MurmurError && error.details.reason === 'model')) failure = error
    }
  }
  throw failure
}
