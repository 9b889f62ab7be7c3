import { abortable } from '../../core/abortable.ts'
import { isErrorCode, MurmurError } from '../../core/errors.ts'
import { randomId } from '../../core/random-id.ts'
import { Semaphore } from '../../core/semaphore.ts'
import type { StageCall, StageHost, StageLink } from '../../core/stage-host.ts'
import type { Batch, GradientInit, TrainingGraph } from '../engine/engine.ts'
import { type Measurement, meanMeasurement } from '../engine/measurement.ts'
import { microBatches } from '../engine/micro-batches.ts'
import type { HeadGraph } from '../engine/stage/head-graph.ts'
import { rehearse } from '../replica/rehearse.ts'
import { PartGraph, type PartGraphComponents, type PartGraphInit } from './part-graph.ts'
import type { BackwardPass, Pass, StageRow, StageSlot, Turn } from './stage-row.ts'

export interface StageGraphComponents extends PartGraphComponents {
  row: StageRow
  /** Only in the first stage. */
  head: HeadGraph | undefined
  /** Makes micro-batches whose mean loss is the batch's: `inputs`, and what the head needs. @default equal shares of the batch */
  divide?(batch: Batch): Batch[]
}

/** A micro-batch of this peer's own text that is on its way through the other stages. */
interface OwnMicroBatch {
  batch: Batch
  slot: StageSlot
  /** Once the way has led to the head. */
  measured?: Measurement
}

/**
 * The training graph of a peer that computes one stage of a model. The first stage sends its own micro-batches on their way; a step of
 * any other one ends when it has got as many from other peers.
 */
export class StageGraph extends PartGraph implements TrainingGraph, StageHost {
  readonly activationBytes: number
  readonly #c: StageGraphComponents
  readonly #microBatches: number
  readonly #places: Semaphore
  readonly #free: StageSlot[]
  readonly #own = new Map<string, OwnMicroBatch>()
  #next: StageLink | undefined
  /** Ends all micro-batches of this peer that are on their way. */
  #stop = new AbortController()
  readonly #onTheirWay = new Set<Promise<void>>()

  constructor(components: StageGraphComponents, init: PartGraphInit) {
    const { row } = components
    super(components, init, row.slots.length)
    this.#c = components
    this.#microBatches = init.microBatches
    this.#places = new Semaphore(row.slots.length)
    this.#free = [...row.slots]
    this.activationBytes = row.keptBytes * row.slots.length
  }

  connect(next: StageLink): void {
    this.#next = next
  }

  /**
   * Runs all passes of a micro-batch without other peers, while another backend can still take over. It leaves no gradients.
   * @throws MurmurError `BACKEND_UNAVAILABLE`
   */
  async rehearse(batch: Batch, signal: AbortSignal = this.#stop.signal): Promise<void> {
    const { row, head } = this.#c
    const slot = row.slots[0]!
    const turn: Turn = task => abortable(this.#onDevice(task), signal)
    const pass = { turn, trains: true, signal }
    await slot.forward(batch.inputs!, pass)
    await turn(async () => void (await head?.lossAndGradients({ ...batch, inputs: slot.output })))
    await slot.backward({ ...pass, loss: 0, lastTurn: task => turn(() => task(false)) }, undefined)
    this.updated()
  }

  async lossAndGradients(batch: Batch, { signal }: GradientInit = {}): Promise<number> {
    signal?.throwIfAborted()
    if (this.#c.head) this.#sendAll(batch)
    try {
      return await this.step(signal)
    } catch (error) {
      if (this.#onTheirWay.size > 0) this.startAnew()
      this.#cancel(error)
      throw error
    }
  }

  /** Sends the micro-batches of a batch on their way. Their number in flight is limited by the slots. */
  #sendAll(batch: Batch): void {
    const copy = Object.fromEntries(Object.entries(batch).map(([name, values]) => [name, values.slice()]))
    const { signal } = this.#stop
    for (const part of this.#divide(copy)) {
      const way = this.#train(part, signal).catch((error: unknown) => {
        if (!signal.aborted) this.gathered.fail(error)
      })
      this.#onTheirWay.add(way)
      void way.finally(() => this.#onTheirWay.delete(way))
    }
  }

  #divide(batch: Batch): Batch[] {
    return this.#c.divide?.(batch) ?? microBatches(batch, this.#microBatches)
  }

  #cancel(reason: unknown): void {
    this.#stop.abort(reason)
    this.#stop = new AbortController()
  }

  async evaluate(batch: Batch): Promise<Measurement> {
    const { signal } = this.#stop
    const parts = this.#divide(batch).map(part => this.#send(part, false, signal, async (_, measured) => measured))
    return meanMeasurement(await Promise.all(parts))
  }

  async #train(part: Batch, signal: AbortSignal): Promise<void> {
    await this.#send(part, true, signal, (slot, { loss }, id) => this.#finish({ id, loss }, slot, signal))
  }

  /** Sends one of this peer's own micro-batches through all stages. @param then called while the slot is still taken */
  async #send<T>(
    batch: Batch,
    trains: boolean,
    signal: AbortSignal,
    then: (slot: StageSlot, measured: Measurement, id: string) => Promise<T>,
  ): Promise<T> {
    return await this.#inSlot(signal, async slot => {
      const own: OwnMicroBatch = { batch, slot }
      const id = randomId()
      this.#own.set(id, own)
      try {
        await this.#handOn({ id, trains }, batch.inputs!, slot, signal)
        if (own.measured) return await then(slot, own.measured, id)
        throw new MurmurError({ code: 'MESSAGE_INVALID', message: 'A micro-batch came back without its loss' })
      } finally {
        this.#own.delete(id)
      }
    })
  }

  async pass(
    call: StageCall,
    activations: Float32Array<SharedArrayBuffer>,
    gradient: Float32Array<SharedArrayBuffer>,
    signal: AbortSignal,
  ): Promise<number> {
    if (this.#c.head) return await this.#measure(call, activations, gradient)
    return await this.#inSlot(signal, async slot => {
      const loss = await this.#handOn(call, activations, slot, signal)
      if (call.trains) await this.#finish({ id: call.id, loss, gradient }, slot, signal)
      return loss
    })
  }

  /** The end of the way: the loss of this peer's own text. */
  async #measure(call: StageCall, inputs: Float32Array, gradient: Float32Array): Promise<number> {
    const { head } = this.#c
    const own = this.#own.get(call.id)
    if (own?.slot.output.length !== inputs.length) {
      throw new MurmurError({
        code: 'MESSAGE_INVALID',
        message: 'Expected a micro-batch of this peer, got an unknown one',
      })
    }
    return await this.queue.run('head', async () => {
      const batch = { ...own.batch, inputs }
      if (!call.trains) {
        own.measured = await this.#onDevice(() => head!.evaluate(batch))
        return own.measured.loss
      }
      const found = await this.gathered.add(own.measured === undefined, () =>
        this.#onDevice(() => head!.lossAndGradients(batch)),
      )
      if (!Number.isFinite(found.loss)) {
        const message = `The loss of a micro-batch is ${found.loss}: lower the learning rate`
        throw new MurmurError({ code: 'VALUES_INVALID', message })
      }
      gradient.set(found.gradient)
      own.measured ??= { loss: found.loss, metrics: {} }
      return found.loss
    })
  }

  /** Forward pass, and all that comes after it. */
  async #handOn(call: StageCall, inputs: Batch[string], slot: StageSlot, signal: AbortSignal): Promise<number> {
    if (!this.#next) throw new Error('Expected `connect` before the first micro-batch')
    await slot.forward(inputs, this.#pass('forward', call.trains, signal))
    return await this.#next.pass(call, slot.output, slot.outputGradient, signal)
  }

  /**
   * Backward pass. The gradients of the parameters count in the step under way, or in the next one.
   * @param gradient filled with that of the activations. @default not needed
   */
  async #finish(
    { id, loss, gradient }: { id: string; loss: number; gradient?: Float32Array },
    slot: StageSlot,
    signal: AbortSignal,
  ): Promise<void> {
    const pass = this.#pass('backward', true, signal)
    let isNew: boolean | undefined
    const add = (task: (counts: boolean) => Promise<void>) => {
      isNew ??= this.gathered.claim(id)
      return this.gathered.add(isNew, () => task(isNew!))
    }
    const turn: Turn = task => pass.turn(() => add(task))
    const lastTurn: BackwardPass['lastTurn'] = task =>
      pass.turn(async () => {
        await add(task)
        if (isNew) this.gathered.count(loss)
      })
    await slot.backward({ ...pass, loss, turn, lastTurn }, gradient)
  }

  #pass(kind: 'forward' | 'backward', trains: boolean, signal: AbortSignal): Pass {
    const turn: Turn = task =>
      this.queue.run(kind, async () => {
        signal.throwIfAborted()
        await this.#onDevice(task)
      })
    return { turn, trains, signal }
  }

  /** A device that fails ends the peer. To refuse every call instead would keep others from taking over its stage. */
  async #onDevice<T>(task: () => Promise<T>): Promise<T> {
    if (this.backend === 'cpu') return await task()
    return await rehearse(this.backend, 'float32', task).catch((error: unknown) => {
      if (isErrorCode(error, 'BACKEND_UNAVAILABLE')) this.gathered.fail(error)
      throw error
    })
  }

  async #inSlot<T>(signal: AbortSignal, task: (slot: StageSlot) => Promise<T>): Promise<T> {
    return await this.#places.run(async () => {
      const slot = this.#free.pop()!
      try {
        return await task(slot)
      } finally {
        this.#free.push(slot)
      }
    }, signal)
  }

  async release(): Promise<void> {
    const { row, head, orthogonalizers } = this.#c
    this.#cancel(new MurmurError({ code: 'TRAINER_FAILED', message: 'The trainer is closed' }))
    await Promise.all(this.#onTheirWay)
    await Promise.all([row.release(), head?.release(), orthogonalizers.release()])
  }
}
