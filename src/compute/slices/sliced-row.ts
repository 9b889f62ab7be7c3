import { isErrorCode } from '../../core/errors.ts'
import { randomId } from '../../core/math/random.ts'
import type { SliceCall, SliceLink } from '../../core/model/shard-host.ts'
import type { Arena } from '../../core/vectors/arena.ts'
import { addScaled } from '../../core/vectors/vector.ts'
import type { Elements } from '../engine/session.ts'
import type { RowGraph } from '../engine/stage/row-graph.ts'
import type { BackwardPass, Pass, StageRow, StageSlot } from '../pipeline/stage-row.ts'

export interface SlicedRowComponents {
  /** The embedding, which comes before the sliced layers. */
  embedding: RowGraph
  /** This peer's slice of each attention and feed-forward layer, and the norm that its input passes first. */
  layers: readonly { norm: RowGraph; branch: RowGraph }[]
  arena: Arena
}

/**
 * The layers of a model under tensor parallelism, as the first slice runs them. This peer computes the embedding, the
 * norms and its own slice of each layer, and adds what the other slices return.
 */
export class SlicedRow implements StageRow {
  readonly isShared = true
  readonly savedBytes: number
  readonly slots: readonly SlicedSlot[]
  readonly #graphs: readonly RowGraph[]
  #link: SliceLink | undefined

  constructor(components: SlicedRowComponents) {
    const { embedding, layers } = components
    this.#graphs = [embedding, ...layers.flatMap(({ norm, branch }) => [norm, branch])]
    this.savedBytes = this.#graphs.reduce((sum, { savedBytes }) => sum + savedBytes, 0)
    const link: SliceLink['pass'] = (...call) => {
      if (!this.#link) throw new Error('Expected `connect` before the first micro-batch')
      return this.#link.pass(...call)
    }
    this.slots = embedding.slots.map((_, i) => new SlicedSlot(components, i, link))
  }

  connect(link: SliceLink): void {
    this.#link = link
  }

  async release(): Promise<void> {
    await Promise.all(this.slots.map(slot => slot.end()))
    await Promise.all(this.#graphs.map(graph => graph.release()))
  }
}

/** The most attempts at a micro-batch that is only evaluated. */
const ATTEMPTS = 3

type Values = Float32Array<SharedArrayBuffer>

class SlicedSlot implements StageSlot {
  readonly output: Values
  readonly outputGradient: Values
  readonly #embedding: RowGraph['slots'][number]
  readonly #layers: readonly { norm: RowGraph['slots'][number]; branch: RowGraph['slots'][number] }[]
  /** The input of each layer, and the output of the last one. */
  readonly #stream: readonly Values[]
  /** The sum over all other slices. */
  readonly #others: Values
  readonly #link: SliceLink['pass']
  /** The id of the micro-batch for which the other slices hold activations. */
  #open: string | undefined

  constructor({ embedding, layers, arena }: SlicedRowComponents, slot: number, link: SliceLink['pass']) {
    this.#embedding = embedding.slots[slot]!
    this.#layers = layers.map(({ norm, branch }) => ({ norm: norm.slots[slot]!, branch: branch.slots[slot]! }))
    const { length } = this.#embedding.output
    this.#stream = [this.#embedding.output, ...layers.map(() => arena.floats(length))]
    this.output = this.#stream.at(-1)!
    this.outputGradient = arena.floats(length)
    this.#others = arena.floats(length)
    this.#link = link
  }

  /**
   * Runs the forward pass, and begins again with other peers if one of them fails.
   * @throws MurmurError `PEER_UNREACHABLE` only in evaluation; training waits instead
   */
  async forward(input: Elements, pass: Pass): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      await this.end()
      this.#open = randomId()
      try {
        await this.#through(this.#open, input, pass)
        if (!pass.trains) this.#open = undefined
        return
      } catch (error) {
        pass.signal.throwIfAborted()
        if (!isErrorCode(error, 'PEER_UNREACHABLE') || (!pass.trains && attempt === ATTEMPTS)) throw error
      }
    }
  }

  async #through(id: string, input: Elements, { turn, trains, signal }: Pass): Promise<void> {
    await this.#link({ id, pass: 'begin', trains }, this.#others, this.#others, signal)
    await turn(() => this.#embedding.forward(input))
    for (const [layer, { norm, branch }] of this.#layers.entries()) {
      const [x, y] = [this.#stream[layer]!, this.#stream[layer + 1]!]
      await turn(() => norm.forward(x))
      await this.#together({ id, pass: 'forward', layer, trains }, norm.output, signal, () =>
        turn(() => branch.forward(norm.output)),
      )
      y.set(x)
      for (const part of [branch.output, this.#others]) addScaled(y, part, 1)
    }
  }

  /** Runs the backward pass. If a peer fails here, the earlier layers get no gradient from this micro-batch. */
  async backward({ turn, lastTurn, loss, signal }: BackwardPass): Promise<void> {
    const id = this.#open!
    const gradient = this.outputGradient
    try {
      for (const [layer, { norm, branch }] of [...this.#layers.entries()].reverse()) {
        branch.outputGradient.set(gradient)
        await this.#together({ id, pass: 'backward', layer, loss }, branch.outputGradient, signal, () =>
          turn(async () => norm.outputGradient.set((await branch.backward())!)),
        )
        addScaled(norm.outputGradient, this.#others, 1)
        await turn(async () => addScaled(gradient, (await norm.backward())!, 1))
      }
    } catch (error) {
      signal.throwIfAborted()
      if (!isErrorCode(error, 'PEER_UNREACHABLE')) throw error
      await lastTurn(async () => {})
      return
    }
    this.#open = undefined
    this.#embedding.outputGradient.set(gradient)
    await lastTurn(async () => void (await this.#embedding.backward()))
  }

  /** Calls the other slices while this one computes its own share, and waits for both even if one fails. */
  async #together(call: SliceCall, values: Values, signal: AbortSignal, own: () => Promise<void>): Promise<void> {
    const results = await Promise.allSettled([this.#link(call, values, this.#others, signal), own()])
    for (const result of results) if (result.status === 'rejected') throw result.reason
  }

  /** Lets the others forget a micro-batch that did not get through. */
  async end(): Promise<void> {
    const id = this.#open
    this.#open = undefined
    if (id) await this.#link({ id, pass: 'end' }, this.#others, this.#others, new AbortController().signal)
  }
}
