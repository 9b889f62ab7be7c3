import { isErrorCode, MurmurError } from '../../core/errors.ts'
import { randomId } from '../../core/math/random.ts'
import type { StageCall, StageHost, StageLink, StagePace } from '../../core/model/shard-host.ts'
import { abortable } from '../../core/time/deadline.ts'
import { Semaphore } from '../../core/time/semaphore.ts'
import { blend } from '../../core/vectors/vector.ts'
import { microBatches } from '../engine/batches.ts'
import {
  type Batch,
  type GradientInit,
  type MeasureInit,
  type Measurement,
  meanMeasurement,
  type TrainingGraph,
} from '../engine/engine.ts'
import type { HeadGraph } from '../engine/stage/head-graph.ts'
import { rehearse } from '../replica/rehearse.ts'
import type { OpenPass } from './gathered-gradients.ts'
import { headRows, type MicroBatch, rowsOf } from './packed-passes.ts'
import type { PredictedWeights } from './predicted-weights.ts'
import { ShardGraph, type ShardGraphComponents, type ShardGraphInit } from './shard-graph.ts'
import type { BackwardPass, Pass, StageRow, StageSlot, Turn } from './stage-row.ts'

export interface StageGraphComponents extends ShardGraphComponents {
  row: StageRow
  /** The model's head, which only the first stage has. */
  head: HeadGraph | undefined
  /**
   * Divides a batch into micro-batches.
   * @param inFlight see `StagePace`
   * @default equal shares of the batch
   */
  divide?(batch: Batch, inFlight: number): MicroBatch[]
  /** The predicted weights for stale passes. Without them, such passes read the parameters as they are. */
  prediction?: PredictedWeights
}

/** A micro-batch of this peer's own text that is on its way through the other stages. */
interface OwnMicroBatch extends MicroBatch {
  /** Returns how many activations come back to the head. */
  values(): number
  /** The result, once the micro-batch has reached the head. */
  measured?: Measurement
}

/** A batch of this peer whose step has not ended. */
interface OwnStep {
  batch: Batch
  isSent: boolean
  /** Resolves when the steps before it have their gradients, to which its backward passes must not add. */
  turn: PromiseWithResolvers<void>
}

/** A micro-batch in a slot, from its forward pass on. */
interface Passing {
  call: StageCall
  slot: StageSlot
  signal: AbortSignal
  open?: OpenPass
}

/**
 * The training graph of a peer that computes one stage of a model under pipeline parallelism. The first stage sends its
 * own micro-batches through the others and back to its head. A step of any other stage ends when it has got a batch's
 * worth from other peers.
 * With a staleness of 1, the first stage sends each batch before the gradient of the previous one is back
 * (PipeDream-2BW, Narayanan et al. 2021, arXiv:2006.09503). Later stages need not be told: each sees by itself which
 * passes will come back after its next update.
 */
export class StageGraph extends ShardGraph implements TrainingGraph, StageHost {
  readonly activationBytes: number
  readonly #c: StageGraphComponents
  readonly #microBatches: number
  readonly #places: Semaphore
  readonly #free: StageSlot[]
  readonly #own = new Map<string, OwnMicroBatch>()
  /** This peer's unfinished steps, oldest first. */
  #steps: OwnStep[] = []
  #pace: StagePace = { staleness: 0, inFlight: 0 }
  #next: StageLink | undefined
  /** Ends all micro-batches of this peer that are on their way. */
  #stop = new AbortController()
  readonly #onTheirWay = new Set<Promise<void>>()

  constructor(components: StageGraphComponents, init: ShardGraphInit) {
    const { row } = components
    super(components, init, row.slots.length)
    this.#c = components
    this.#microBatches = init.microBatches
    this.#places = new Semaphore(row.slots.length)
    this.#free = [...row.slots]
    this.activationBytes = row.savedBytes * row.slots.length
  }

  connect(next: StageLink): void {
    this.#next = next
  }

  pace(pace: StagePace): void {
    this.#pace = pace
  }

  /**
   * Runs all passes of a micro-batch without other peers, to find a failure while another backend can still take over.
   * It leaves no gradients.
   * @throws MurmurError `BACKEND_UNAVAILABLE`
   */
  async rehearse({ batch, packing }: MicroBatch, signal: AbortSignal = this.#stop.signal): Promise<void> {
    const { row, head } = this.#c
    const slot = row.slots[0]!
    const turn: Turn = task => abortable(this.#onDevice(task), signal)
    const pass = { turn, trains: true, signal }
    await slot.forward(batch.inputs!, { ...pass, packing, predicted: () => undefined })
    await turn(async () => void (await head?.lossAndGradients({ ...batch, inputs: slot.output })))
    await slot.backward({ ...pass, loss: 0, lastTurn: task => turn(() => task(false)) }, undefined)
    this.updated()
  }

  async lossAndGradients(batch: Batch, { signal, isLast }: GradientInit = {}): Promise<number> {
    signal?.throwIfAborted()
    if (this.#c.head) this.#begin(batch, isLast)
    try {
      const loss = await this.gathered.step(signal)
      this.#steps.shift()
      this.#steps[0]?.turn.resolve()
      return loss
    } catch (error) {
      if (this.#c.head) this.gathered.startAnew()
      this.#cancel(error)
      throw error
    }
  }

  override updated(): void {
    this.#c.prediction?.afterUpdate()
    super.updated()
  }

  /**
   * Queues a step's batch, and sends those that are due. A step brings one batch, but a stale pipeline needs two under
   * way. So the first stale step takes its batch twice, and later ones lag by a batch.
   */
  #begin(given: Batch, isLast = false): void {
    const batch = Object.fromEntries(Object.entries(given).map(([name, values]) => [name, values.slice()]))
    const underWay = isLast ? 1 : 1 + this.#pace.staleness
    do this.#steps.push({ batch, isSent: false, turn: Promise.withResolvers() })
    while (this.#steps.length < underWay)
    this.#steps[0]!.turn.resolve()
    for (const step of this.#steps.slice(0, underWay)) if (!step.isSent) this.#sendAll(step)
  }

  /** Sends the micro-batches of a batch on their way. Their number in flight is limited by the slots. */
  #sendAll(step: OwnStep): void {
    const { signal } = this.#stop
    step.isSent = true
    for (const part of this.#divide(step.batch)) {
      const way = this.#send(part, { trains: true }, signal, async (passing, { loss }) => {
        if (!this.#c.row.isShared) await abortable(step.turn.promise, signal)
        await this.#finish(passing, loss)
      }).catch((error: unknown) => {
        // After an abort the error does not matter, because `#cancel` has given up the step already.
        if (!signal.aborted) this.gathered.fail(error)
      })
      this.#onTheirWay.add(way)
      void way.finally(() => this.#onTheirWay.delete(way))
    }
  }

  #divide(batch: Batch): MicroBatch[] {
    const share = 1 / this.#microBatches
    return (
      this.#c.divide?.(batch, this.#pace.inFlight) ??
      microBatches(batch, this.#microBatches).map(part => ({ batch: part, share }))
    )
  }

  #cancel(reason: unknown): void {
    this.#steps = []
    this.#stop.abort(reason)
    this.#stop = new AbortController()
  }

  async evaluate(batch: Batch, { isExact = false }: MeasureInit = {}): Promise<Measurement> {
    const { signal } = this.#stop
    const parts = this.#divide(batch)
    const measured = parts.map(part =>
      this.#send(part, { trains: false, isExact }, signal, async (_, measurement) => measurement),
    )
    return meanMeasurement(
      await Promise.all(measured),
      parts.map(({ share }) => share),
    )
  }

  /**
   * Sends one of this peer's own micro-batches through all stages.
   * @param then called with the result while the slot is still taken
   */
  async #send<T>(
    part: MicroBatch,
    kind: Pick<StageCall, 'trains' | 'isExact'>,
    signal: AbortSignal,
    then: (passing: Passing, measured: Measurement) => Promise<T>,
  ): Promise<T> {
    const { batch, share, packing } = part
    const call = { id: randomId(), ...kind, share, ...(packing && { packing }) }
    return await this.#inSlot(call, signal, async passing => {
      const sent = packing ? headRows(packing).length / rowsOf(packing) : 1
      const own: OwnMicroBatch = { ...part, values: () => Math.round(sent * passing.slot.output.length) }
      this.#own.set(call.id, own)
      try {
        await this.#handOn(passing, batch.inputs!)
        if (own.measured) return await then(passing, own.measured)
        throw new MurmurError({ code: 'MESSAGE_INVALID', message: 'A micro-batch came back without its loss' })
      } finally {
        this.#own.delete(call.id)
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
    if (call.packing && !this.#c.divide)
      throw new MurmurError({
        code: 'MESSAGE_INVALID',
        message: 'Expected a micro-batch of fixed size, got a packed one',
      })
    return await this.#inSlot(call, signal, async passing => {
      const loss = await this.#handOn(passing, activations)
      if (call.trains) await this.#finish(passing, loss, gradient)
      return loss
    })
  }

  /**
   * Computes the loss of one of this peer's own micro-batches when it comes back to the head, and in training the
   * gradient of `inputs`.
   */
  async #measure(call: StageCall, inputs: Float32Array, gradient: Float32Array): Promise<number> {
    const { head } = this.#c
    const own = this.#own.get(call.id)
    if (own?.values() !== inputs.length) {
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
      if (own.packing) blend(gradient, own.share, gradient, 0)
      own.measured ??= { loss: found.loss, metrics: {} }
      return found.loss
    })
  }

  /** Runs this stage's forward pass, hands its output to the next stage, and returns the loss that comes back. */
  async #handOn(passing: Passing, inputs: Batch[string]): Promise<number> {
    if (!this.#next) throw new Error('Expected `connect` before the first micro-batch')
    const { call, slot, signal } = passing
    const { trains, packing, share = 1 / this.#microBatches } = call
    const pass = this.#pass('forward', trains, signal)
    const turn: Turn = task =>
      pass.turn(() =>
        passing.open
          ? task()
          : this.gathered.open(trains ? share : 0, open => {
              passing.open = open
              return task()
            }),
      )
    const predicted = () => (trains && passing.open?.isAhead ? this.#c.prediction?.read() : undefined)
    await slot.forward(inputs, { ...pass, turn, packing, predicted })
    return await this.#next.pass(call, slot.output, slot.outputGradient, signal)
  }

  /**
   * Runs the backward pass. The gradients of the parameters count in the step under way.
   * @param gradient receives the gradient of the incoming activations. @default not needed
   */
  async #finish({ call, slot, signal, open }: Passing, loss: number, gradient?: Float32Array): Promise<void> {
    const pass = this.#pass('backward', true, signal)
    let isNew: boolean | undefined
    const add = (task: (counts: boolean) => Promise<void>) => {
      isNew ??= !this.gathered.isTooLate(open!) && this.gathered.claim(call.id)
      return this.gathered.add(isNew, () => task(isNew!))
    }
    const turn: Turn = task => pass.turn(() => add(task))
    const lastTurn: BackwardPass['lastTurn'] = task =>
      pass.turn(async () => {
        await add(task)
        // A step of this peer that was given up must not end the next one early.
        if (isNew && !(this.#c.head && signal.aborted)) this.gathered.count(loss, open)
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

  /**
   * Runs a computation so that a device's failure ends the peer. Refusing every call instead would prevent others from
   * taking over its stage.
   */
  async #onDevice<T>(task: () => Promise<T>): Promise<T> {
    if (this.backend === 'cpu') return await task()
    return await rehearse(this.backend, 'float32', task).catch((error: unknown) => {
      if (isErrorCode(error, 'BACKEND_UNAVAILABLE')) this.gathered.fail(error)
      throw error
    })
  }

  async #inSlot<T>(call: StageCall, signal: AbortSignal, task: (passing: Passing) => Promise<T>): Promise<T> {
    return await this.#places.run(async () => {
      const passing: Passing = { call, slot: this.#free.pop()!, signal }
      try {
        return await task(passing)
      } finally {
        if (passing.open) this.gathered.close(passing.open)
        this.#free.push(passing.slot)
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
