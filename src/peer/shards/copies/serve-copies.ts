import type { ParameterLayout, Shard } from '../../../core/model/layout.ts'
import type { Clock } from '../../../core/time/clock.ts'
import { withDeadline } from '../../../core/time/deadline.ts'
import type { ParameterHost } from '../../../core/vectors/parameters.ts'
import { allFinite } from '../../../core/vectors/vector.ts'
import { sendValues } from '../../../exchange/compression/streaming.ts'
import type { Refusal } from '../../../exchange/exactly-once/offer.ts'
import type { Channel, Transport } from '../../../network/transport.ts'
import { ANSWER_TIMEOUT } from '../../transfer/state-protocol.ts'
import { COPY_PROTOCOL, copyEncoding, copyMessages, type Version } from './copy-protocol.ts'
import { ExpertSubjects } from './expert-subject.ts'
import { PublishedExpert } from './published-expert.ts'
import { TransferTurns } from './transfer-turns.ts'

export interface ServeCopiesComponents {
  transport: Transport
  parameters: ParameterHost
  clock: Clock
  run: string
  /** The layout of the peer's whole parameter vector. */
  layout: ParameterLayout
  /** The experts that this peer trains. */
  trained(): readonly string[]
  /**
   * Returns the step after which this peer's values of an expert were made, here or at their source; undefined if it
   * has none yet.
   */
  madeAt(shard: string): number | undefined
}

/**
 * Begins to send experts to the peers that ask for copies. It sends one at a time, as each takes bandwidth from the
 * averaging.
 * @param every the number of steps between two versions of an expert that this peer trains
 */
export async function serveCopies(components: ServeCopiesComponents, every: number): Promise<void> {
  const server = new CopyServer(components, every)
  await components.transport.handle(COPY_PROTOCOL.id, (channel, signal) => server.answer(channel, signal))
}

class CopyServer {
  readonly #c: ServeCopiesComponents
  readonly #every: number
  readonly #experts: ExpertSubjects
  readonly #values: Float32Array<SharedArrayBuffer>
  readonly #published = new Map<string, PublishedExpert>()
  readonly #turns: TransferTurns

  constructor(components: ServeCopiesComponents, every: number) {
    this.#c = components
    this.#every = every
    this.#experts = new ExpertSubjects(components)
    this.#turns = new TransferTurns(components.clock, this.#experts.longest)
    this.#values = components.parameters.allocate(this.#experts.longest)
  }

  async answer(channel: Channel, signal: AbortSignal): Promise<void> {
    const { clock, madeAt, trained } = this.#c
    const ask = await withDeadline(clock, ANSWER_TIMEOUT, 'a request for an expert copy', signal, inner =>
      copyMessages.receive(channel, ['ask', 'follow'], inner),
    )
    const shard = this.#experts.find(ask)
    if (!shard) return await refuse(channel, 'mismatch', signal)
    const step = madeAt(shard.name)
    if (step === undefined || (ask.type === 'ask' && step <= ask.after))
      return await refuse(channel, 'too-stale', signal)
    if (this.#turns.isBusy(channel.peer)) return await refuse(channel, 'busy', signal)
    for (const name of this.#published.keys()) if (!trained().includes(name)) this.#published.delete(name)
    const send = (inner: AbortSignal) =>
      ask.type === 'follow' && trained().includes(shard.name)
        ? this.#sendPublished(channel, shard, { step, has: ask.has }, inner)
        : this.#sendNewest(channel, shard, step, inner)
    await this.#turns.run(channel.peer, shard, signal, send)
  }

  async #sendNewest(channel: Channel, shard: Shard, step: number, signal: AbortSignal): Promise<void> {
    const values = await this.#snapshot(shard, signal)
    if (!values) return await refuse(channel, 'not-finite', signal)
    await copyMessages.send(channel, { type: 'copy', step }, signal)
    await sendValues(channel, copyEncoding, values, this.#c.clock, signal)
  }

  async #sendPublished(
    channel: Channel,
    shard: Shard,
    { step, has }: { step: number; has: Version | undefined },
    signal: AbortSignal,
  ): Promise<void> {
    const expert = await this.#publish(shard, step, has, signal)
    if (!expert) return await refuse(channel, 'not-finite', signal)
    const head = { step: expert.step, published: expert.newest(step) }
    const changes = has && expert.changesSince(has)
    if (changes) {
      await copyMessages.send(channel, { type: 'changes', ...head, count: changes.length }, signal)
      await channel.sendBulk(changes.flat(), signal)
    } else {
      await copyMessages.send(channel, { type: 'copy', ...head }, signal)
      await sendValues(channel, copyEncoding, expert.values, this.#c.clock, signal)
    }
  }

  /**
   * Returns an expert's published versions, after making a new one if it is due; undefined if its values are not
   * finite.
   */
  async #publish(
    shard: Shard,
    step: number,
    has: Version | undefined,
    signal: AbortSignal,
  ): Promise<PublishedExpert | undefined> {
    const known = this.#published.get(shard.name)
    if (known && !known.isDue(step, has)) return known
    const values = await this.#snapshot(shard, signal)
    if (!values) return undefined
    if (known && !known.isOutdated(step)) {
      await known.advance(values, step)
      return known
    }
    const expert = new PublishedExpert(values, { step, every: this.#every, clock: this.#c.clock })
    this.#published.set(shard.name, expert)
    return expert
  }

  async #snapshot({ offset, length }: Shard, signal: AbortSignal): Promise<Float32Array | undefined> {
    const values = this.#values.subarray(0, length)
    await this.#c.parameters.snapshot(offset, values, signal)
    return allFinite(values) ? values : undefined
  }
}

async function refuse(channel: Channel, reason: Refusal, signal: AbortSignal): Promise<void> {
  await copyMessages.send(channel, { type: 'refused', reason }, signal)
}
