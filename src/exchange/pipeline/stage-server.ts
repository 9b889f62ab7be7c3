import { settledDeadline, withDeadline } from '../../core/deadline.ts'
import { isErrorCode } from '../../core/errors.ts'
import { partName } from '../../core/part-layout.ts'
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
  /** Learns which micro-batches of this peer have come back to its text, and knows how long the others were on links. */
  next: Pick<NextStage, 'returned' | 'takeLinkMs'>
}

/** Answers the calls of the stage before this one; in the first stage, those that come back to their text. */
export class StageServer {
  readonly #c: StageServerComponents
  readonly #server: CallServer
  /** The first stage needs none: it only ends ways that it has begun. */
  readonly #places: FairPlaces

  constructor(components: StageServerComponents) {
    this.#c = components
    const { index, count, activations, places } = components.stage
    this.#places = new FairPlaces(components.clock, places)
    const answer: ConstructorParameters<typeof CallServer>[1]['answer'] = (...call) => this.#pass(...call)
    this.#server = new CallServer(components, {
      protocol: STAGE_PROTOCOL.id,
      shard: partName('stage', index),
      parts: count,
      activations,
      answer,
    })
  }

  async start(): Promise<void> {
    await this.#server.start()
  }

  /** @returns false if it was refused */
  async #pass(channel: Channel, buffers: CallBuffers, signal: AbortSignal): Promise<boolean> {
    const { clock, run, stage, next, format = 'int8' } = this.#c
    const codecs = STAGE_CODECS[format]
    const call = await withDeadline(clock, RECEIVING.ms, `a call of ${channel.peer}`, signal, inner =>
      stageMessages.receive(channel, ['pass'], inner),
    )
    const here = stage.index === 0 ? stage.count : stage.index
    // The second stage is called by those whose text it is. Later ones take the word of the stage before.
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
