import type { PassPacking } from '../../core/model/shard-host.ts'
import type { Elements } from '../engine/session.ts'
import type { RowGraph, RowSlot } from '../engine/stage/row-graph.ts'

/** Runs one computation when it has its turn in the thread. */
export type Turn = (task: () => Promise<void>) => Promise<void>

export interface Pass {
  /** Runs each computation of the pass when it has its turn. */
  turn: Turn
  /** Whether a backward pass follows. If not, only the loss is measured. */
  trains: boolean
  signal: AbortSignal
}

export interface ForwardPass extends Pass {
  packing?: PassPacking | undefined
  /**
   * Returns predicted weights for this pass, or undefined to use the parameters themselves. Call it within the turn.
   */
  predicted(): Float32Array | undefined
}

export interface BackwardPass extends Pass {
  /**
   * Replaces `turn` for the last computation, which completes the micro-batch's gradients. `counts` is false if the
   * micro-batch is a replay or too late.
   */
  lastTurn(task: (counts: boolean) => Promise<void>): Promise<void>
  loss: number
}

/** One micro-batch on its way through a row of parts, which a peer computes alone or together with others. */
export interface StageSlot extends Pick<RowSlot, 'output' | 'outputGradient'> {
  /** Fills `output`. The input must stay as it is until the backward pass. */
  forward(input: Elements, pass: ForwardPass): Promise<void>
  /** @param gradient receives the gradient of the input, unless the input is integers. @default not needed */
  backward(pass: BackwardPass, gradient: Float32Array | undefined): Promise<void>
}

export interface StageRow extends Pick<RowGraph, 'savedBytes' | 'release'> {
  readonly slots: readonly StageSlot[]
  /** Whether other peers hold a place for a micro-batch until its backward pass, which therefore must not wait for another. @default false */
  readonly isShared?: boolean
  /** Moves the sum of the gradients that count from a device into the stage's memory. @default passes add them there */
  collect?: (() => Promise<void>) | undefined
}

/** Wraps a row that the peer computes alone, so that each pass takes one turn. */
export const ownRow = (row: RowGraph): StageRow => ({
  savedBytes: row.savedBytes,
  release: row.release,
  slots: row.slots.map(slot => ({
    output: slot.output,
    outputGradient: slot.outputGradient,
    forward: (input, { turn, predicted }) => turn(() => slot.forward(input, predicted())),
    backward: ({ lastTurn }, gradient) =>
      lastTurn(async () => {
        const found = await slot.backward()
        if (found) gradient?.set(found)
      }),
  })),
})
