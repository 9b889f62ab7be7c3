import { isErrorCode } from '../../core/errors.ts'
import type { StageHost } from '../../core/model/shard-host.ts'
import { splitShardName } from '../../core/model/shard-layout.ts'
import { settledDeadline, withDeadline } from '../../core/time/deadline.ts'
import { burstMs, LEAST_PROGRESS } from '../../core/time/progress-clock.ts'
import { FairPlaces, PlaceTaken } from '../calls/fair-places.ts'
import { RECEIVING_MS, type Refusal } from '../calls/protocol.ts'
import { CallServer, type CallServerComponents, type IncomingCall, refuse } from '../calls/server.ts'
import { receiveValues, sendValues } from '../compression/streaming.ts'
import type { NextStage, NextStageComponents } from './next-stage.ts'
import { codecsOf, MOST_MOVED, STAGE_PROTOCOL, stageMessages } from './protocol.ts'

export interface StageServerComponents extends CallServerComponents, Pick<NextStageComponents, 'format'> {
  stage: StageHost
  run: string
  /** This peer's link to the next stage. It is told which own micro-batches came back, and follows the others. */
  next: Pick<NextStage, 'returned' | 'follow'>
}

/** The milliseconds between two `moving` messages. Calls on a fast link end before the first. */
const MOVING_MS = 2000

/**
 * Answers the calls of the previous stage, under pipeline parallelism: it takes a micro-batch's activations, and
 * returns the loss and their gradient. In the first stage it answers the last one, which brings micro-batches back to
 * the peer whose text they are.
 */
export class StageServer {
  readonly #c: StageServerComponents
  readonly #server: CallServer
  /** Limits the micro-batches in this stage. The first stage needs no limit: it only ends those that it has begun. */
  readonly #places: FairPlaces

  constructor(components: StageServerComponents) {
    this.#c = components
    const { index, count, activations, places } = components.stage
    this.#places = new FairPlaces(components.clock, places)
    const answer: ConstructorParameters<typeof CallServer>[1]['answer'] = (...call) => this.#pass(...call)
    this.#server = new CallServer(components, {
      protocol: STAGE_PROTOCOL.id,
      shard: splitShardName('stage', index),
      parts: count,
      activations,
      answer,
    })
  }

  /** Whether a call is under way. */
  get isBusy(): boolean {
    return this.#server.isBusy
  }

  async start(): Promise<void> {
    await this.#server.start()
  }

  /** Answers one call. Returns false if it refused the call. */
  async #pass(incoming: IncomingCall, signal: AbortSignal): Promise<boolean> {
    const { clock, run, stage, next, format = 'int8' } = this.#c
    const { channel, buffers, progress } = incoming
    const call = await withDeadline(progress.clock, RECEIVING_MS, `a call of ${channel.peer}`, signal, inner =>
      stageMessages.receive(channel, ['pass'], inner),
    )
    const here = stage.index === 0 ? stage.count : stage.index
    // The second stage is called by the owner of the text itself. Later ones take the word of the stage before.
    const isOwner = here !== 1 || call.owner === channel.peer
    const { id, owner, trains, isExact, share, packing, values = stage.activations } = call
    // The graphs check that values match their packing, and the first stage knows how many it expects.
    const fits = packing || stage.index === 0 ? values <= stage.activations : values === stage.activations
    if (call.run !== run || call.stage !== here || !isOwner || !fits)
      return await refuse(channel, 'mismatch', clock, signal)
    const codecs = codecsOf(format, isExact)
    const activations = buffers.activations.subarray(0, values)
    const gradient = buffers.gradient.subarray(0, values)
    const answer = await this.#whileMoving(incoming, signal, async () => {
      const ms = RECEIVING_MS + burstMs(codecs.activations.encodedLength(values))
      await settledDeadline(progress.clock, ms, `activations of ${channel.peer}`, signal, inner =>
        receiveValues(channel, codecs.activations, activations, inner),
      )
      const pass = (inner: AbortSignal) =>
        stage.pass({ id, owner, trains, isExact, share, packing }, activations, gradient, inner)
      const start = clock.now()
      try {
        const { result: loss, linkMs } = await next.follow(id, progress, () =>
          stage.index === 0 ? pass(signal) : this.#places.run(owner, signal, pass),
        )
        return { loss, busyMs: Math.max(0, clock.now() - start - linkMs) }
      } catch (error) {
        signal.throwIfAborted()
        if (isErrorCode(error, 'TRAINER_FAILED')) throw error
        return refusalFor(error)
      }
    })
    if (typeof answer === 'string') return await refuse(channel, answer, clock, signal)
    if (stage.index === 0) next.returned(id)
    await stageMessages.send(channel, { type: 'passed', ...answer }, signal)
    if (trains) await sendValues(channel, codecs.gradients, gradient, clock, signal)
    return true
  }

  /** Runs a task that sends nothing on the call's stream, and meanwhile tells the caller of the call's progress. */
  async #whileMoving<T>({ channel, progress }: IncomingCall, signal: AbortSignal, task: () => Promise<T>): Promise<T> {
    const ended = new AbortController()
    const tell = async (): Promise<void> => {
      for (let told = progress.moved; ; ) {
        await this.#c.clock.sleep(MOVING_MS, ended.signal)
        const bytes = progress.moved - told
        // These messages are bytes too, and must not be taken for progress.
        if (bytes < LEAST_PROGRESS * MOVING_MS) continue
        told += bytes
        await stageMessages.send(channel, { type: 'moving', bytes: Math.min(bytes, MOST_MOVED) }, signal)
      }
    }
    // This ends with the task, or with a broken stream, which the task or the answer notices too.
    const telling = tell().catch(() => {})
    try {
      return await task()
    } finally {
      ended.abort('ended')
      await telling
    }
  }
}

function refusalFor(error: unknown): Refusal {
  if (error instanceof PlaceTaken) return 'busy'
  return isErrorCode(error, 'VALUES_INVALID') ? 'invalid' : 'failed'
}
