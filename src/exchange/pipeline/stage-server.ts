import { settledDeadline, withDeadline } from '../../core/deadline.ts'
import { isErrorCode } from '../../core/errors.ts'
import { splitShardName } from '../../core/split-layout.ts'
import type { StageHost } from '../../core/stage-host.ts'
import type { Channel } from '../../network/transport.ts'
import type { CallBuffers } from '../calls/buffers.ts'
import { FairPlaces, PlaceTaken } from '../calls/fair-places.ts'
import { RECEIVING, type Refusal } from '../calls/protocol.ts'
import { CallServer, type CallServerComponents, refuse } from '../calls/server.ts'
import { receiveValues, sendValues } from '../compression/streaming.ts'
import type { NextStage, NextStageComponents } from './next-stage.ts'
import { STAGE_CODECS, STAGE_PROTOCOL, stageMessages } from './protocol.ts'

export interface StageServerComponents extends CallServerComponents, Pick<NextStageComponents, 'format'> {
  stage: StageHost
  run: string
  /** This peer's link to the next stage. It is told which own micro-batches came back, and knows the time on links. */
  next: Pick<NextStage, 'returned' | 'takeLinkMs'>
}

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

  async start(): Promise<void> {
    await this.#server.start()
  }

  /** Answers one call. Returns false if it refused the call. */
  async #pass(channel: Channel, buffers: CallBuffers, signal: AbortSignal): Promise<boolean> {
    const { clock, run, stage, next, format = 'int8' } = this.#c
    const codecs = STAGE_CODECS[format]
    const call = await withDeadline(clock, RECEIVING.ms, `a call of ${channel.peer}`, signal, inner =>
      stageMessages.receive(channel, ['pass'], inner),
    )
    const here = stage.index === 0 ? stage.count : stage.index
    // The second stage is called by the owner of the text itself. Later ones take the word of the stage before.
    const isOwner = here !== 1 || call.owner === channel.peer
    const { values = stage.activations } = call
    // The graphs check that values match their packing, and the first stage knows how many it expects.
    const fits = call.packing || stage.index === 0 ? values <= stage.activations : values === stage.activations
    if (call.run !== run || call.stage !== here || !isOwner || !fits)
      return await refuse(channel, 'mismatch', clock, signal)
    const [activations, gradient] = [buffers.activations.subarray(0, values), buffers.gradient.subarray(0, values)]
    const ms = RECEIVING.ms + codecs.activations.encodedLength(activations.length) / RECEIVING.slowest
    await settledDeadline(clock, ms, `activations of ${channel.peer}`, signal, inner =>
      receiveValues(channel, codecs.activations, activations, inner),
    )
    const { id, owner, trains, share, packing } = call
    const start = clock.now()
    let loss: number
    try {
      const pass = (inner: AbortSignal) =>
        stage.pass({ id, owner, trains, share, packing }, activations, gradient, inner)
      loss = await (stage.index === 0 ? pass(signal) : this.#places.run(owner, signal, pass))
    } catch (error) {
      next.takeLinkMs(id)
      signal.throwIfAborted()
      if (isErrorCode(error, 'TRAINER_FAILED')) throw error
      return await refuse(channel, refusalFor(error), clock, signal)
    }
    if (stage.index === 0) next.returned(id)
    const busyMs = Math.max(0, clock.now() - start - next.takeLinkMs(id))
    await stageMessages.send(channel, { type: 'passed', loss, busyMs }, signal)
    if (trains) await sendValues(channel, codecs.gradients, gradient, clock, signal)
    return true
  }
}

function refusalFor(error: unknown): Refusal {
  if (error instanceof PlaceTaken) return 'busy'
  return isErrorCode(error, 'VALUES_INVALID') ? 'invalid' : 'failed'
}
