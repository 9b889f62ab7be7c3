import { MurmurError, usage } from '../../core/errors.ts'
import type { SliceCall, SliceHost } from '../../core/model/shard-host.ts'
import { Semaphore } from '../../core/time/semaphore.ts'
import type { Arena } from '../../core/vectors/arena.ts'
import type { GradientInit, Measurement, TrainingGraph } from '../engine/engine.ts'
import type { RowGraph } from '../engine/stage/row-graph.ts'
import { ShardGraph, type ShardGraphComponents, type ShardGraphInit } from '../pipeline/shard-graph.ts'

export interface SliceGraphComponents extends ShardGraphComponents {
  /** This peer's slice of each branch, that is, of each attention and feed-forward layer. */
  branches: readonly RowGraph[]
  arena: Arena
}

/** A micro-batch of another peer, between its first and its last pass. */
interface Open {
  slot: number
  leave(): void
}

/**
 * The training graph of a later slice under tensor parallelism, which computes its share of each layer when the first
 * slice calls it. A step ends when it has got enough micro-batches.
 */
export class SliceGraph extends ShardGraph implements TrainingGraph, SliceHost {
  readonly activationBytes: number
  readonly layers: number
  readonly #c: SliceGraphComponents
  readonly #room: Semaphore
  readonly #free: number[]
  readonly #open = new Map<string, Open>()
  /** A copy of the input for each branch and slot, which must stay as it is until the backward pass. */
  readonly #inputs: readonly Float32Array[][]

  constructor(components: SliceGraphComponents, init: ShardGraphInit) {
    const { branches, arena } = components
    const { slots } = branches[0]!
    super(components, init, slots.length)
    this.#c = components
    this.#room = new Semaphore(slots.length)
    this.#free = [...slots.keys()]
    this.#inputs = branches.map(() => slots.map(() => arena.floats(init.activations)))
    const kept = branches.reduce((sum, { savedBytes }) => sum + savedBytes, 0)
    this.activationBytes = slots.length * (kept + 4 * branches.length * init.activations)
    this.layers = branches.length
  }

  /** Does nothing, because a later slice calls no other peer. */
  connect(): void {}

  async lossAndGradients(_: unknown, { signal }: GradientInit = {}): Promise<number> {
    signal?.throwIfAborted()
    return await this.gathered.step(signal)
  }

  async pass(call: SliceCall, values: Float32Array, answer: Float32Array, signal: AbortSignal): Promise<void> {
    if (call.pass === 'end') return this.#end(call.id)
    if (call.pass === 'begin') return await this.#begin(call.id, signal)
    const { id, layer } = call
    const branch = this.#c.branches[layer]
    const open = this.#open.get(id)
    if (!branch || !open) {
      throw new MurmurError({
        code: 'MESSAGE_INVALID',
        message: 'Expected the next pass of a micro-batch that is open',
      })
    }
    const slot = branch.slots[open.slot]!
    if (call.pass === 'forward') {
      const input = this.#inputs[layer]![open.slot]!
      input.set(values)
      await this.queue.run('forward', () => slot.forward(input))
      answer.set(slot.output)
      if (!call.trains && layer === this.#c.branches.length - 1) this.#end(id)
      return
    }
    slot.outputGradient.set(values)
    await this.queue.run('backward', async () => {
      await this.gathered.add(true, async () => answer.set((await slot.backward())!))
      if (layer === 0) this.gathered.count(call.loss)
    })
    if (layer === 0) this.#end(id)
  }

  async #begin(id: string, signal: AbortSignal): Promise<void> {
    const leave = await this.#room.acquire(signal)
    this.#open.set(id, { slot: this.#free.pop()!, leave })
  }

  /** Frees a micro-batch's slot. If it ends early, the gradients that it has added stay in the sum. */
  #end(id: string): void {
    const open = this.#open.get(id)
    if (!open) return
    this.#open.delete(id)
    this.#free.push(open.slot)
    open.leave()
  }

  async evaluate(): Promise<Measurement> {
    throw usage('Expected a peer with text to evaluate the model')
  }

  async release(): Promise<void> {
    const { branches, orthogonalizers } = this.#c
    await Promise.all([...branches.map(branch => branch.release()), orthogonalizers.release()])
  }
}
