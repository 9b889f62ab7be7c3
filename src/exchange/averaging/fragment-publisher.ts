import { abortable } from '../../core/abortable.ts'
import { withDeadline } from '../../core/deadline.ts'
import type { Shard } from '../../core/layout.ts'
import type { PeerId } from '../../network/transport.ts'
import type { AveragerComponents } from '../averager.ts'
import type { ExchangeContext } from './asynchronous.ts'
import { decodeReceipt, encodeFragment, fragmentTopic, type Receipt, receiptTopic } from './fragment-message.ts'

/** Bytes that may be unconfirmed, and the time that they should take: heartbeats queue behind them. */
const WINDOW = { mostBytes: 2 ** 20, ms: 1000 }

/** A receiver with a full queue confirms after its step, which is given this time and two of the publisher's own steps. */
const RECEIPT_MS = 15_000

/** Steps after which the rest of a shard is read again. Old values would undo what their receivers have learned since. */
const FRESH_STEPS = 4

/**
 * Publishes a peer's fragments: one at a time with a fixed period, and whole shards under `every: auto`. Gossipsub queues whatever
 * it is given, so a shard goes in windows, each of which a random partner confirms.
 */
export class FragmentPublisher {
  /** Since the start. */
  bytes = 0
  readonly #c: AveragerComponents
  readonly #context: ExchangeContext
  readonly #length: number
  readonly #values: Float32Array<SharedArrayBuffer>
  /** Where each shard's next fragment begins. */
  readonly #next = new Map<string, number>()
  /** In fragments. */
  #window = 1
  #awaited: (Omit<Receipt, 'publisher'> & { confirmer: PeerId; resolve(): void }) | undefined

  /** @param length values of a fragment */
  constructor(components: AveragerComponents, context: ExchangeContext, length: number) {
    this.#c = components
    this.#context = context
    this.#length = length
    this.#values = components.parameters.allocate(context.isPaced ? context.longest : Math.min(length, context.longest))
  }

  async begin(): Promise<void> {
    if (!this.#context.isPaced) return
    const { transport, run } = this.#c
    await transport.subscribe(receiptTopic(run), (from, data) => {
      const [receipt, awaited] = [decodeReceipt(data), this.#awaited]
      if (!receipt) return 'reject'
      const isOwn = receipt.publisher === transport.id && from === awaited?.confirmer
      if (isOwn && receipt.shard === awaited.shard && receipt.start === awaited.start) awaited.resolve()
      return 'accept'
    })
  }

  /** The slices follow each other round the shard, from a place of this peer's own. */
  async publishSlice(shard: Shard): Promise<void> {
    const { parameters, random } = this.#c
    const start = this.#next.get(shard.name) ?? random.fork(shard.name).integer(Math.max(1, shard.length))
    const values = this.#values.subarray(0, Math.min(this.#length, shard.length - start))
    const { step } = await parameters.snapshot(shard.offset + start, values)
    await this.#publish(shard, { step, start }, values)
  }

  /** After a failure, the next call goes on where this one stopped. @returns the milliseconds for which values travelled */
  async publishShard(shard: Shard, signal: AbortSignal): Promise<number> {
    const { parameters, clock } = this.#c
    let [step, readAt, travelMs] = [0, -Infinity, 0]
    do {
      const start = this.#next.get(shard.name) ?? 0
      if (this.#context.step() - readAt > FRESH_STEPS) {
        step = (await parameters.snapshot(shard.offset + start, this.#values.subarray(start, shard.length), signal))
          .step
        readAt = this.#context.step()
      }
      const began = clock.now()
      await this.#publishWindow(shard, { step, start }, signal)
      const ms = clock.now() - began
      const fitting = Math.min(this.#window * Math.min(2, WINDOW.ms / ms), WINDOW.mostBytes / this.#length)
      this.#window = Math.max(1, Math.floor(fitting))
      travelMs += ms
    } while (this.#next.get(shard.name))
    return travelMs
  }

  async #publishWindow(shard: Shard, first: { step: number; start: number }, signal: AbortSignal): Promise<void> {
    const { clock, random, reputation, partners } = this.#c
    const candidates = reputation.best(partners(shard.name))
    const confirmer = candidates[random.integer(Math.max(1, candidates.length))]
    const [began, confirmed] = [clock.now(), Promise.withResolvers<void>()]
    const values = this.#values.subarray(0, Math.min(shard.length, first.start + this.#window * this.#length))
    for (let { start } = first; start < values.length; start += this.#length) {
      const asks = confirmer !== undefined && start + this.#length >= values.length
      if (asks) this.#awaited = { shard: shard.name, start, confirmer, resolve: confirmed.resolve }
      await this.#publish(
        shard,
        { step: first.step, start, ...(asks && { confirmer }) },
        values.subarray(start, start + this.#length),
      )
    }
    if (confirmer === undefined) return
    try {
      const patience = RECEIPT_MS + 2 * this.#context.stepMs()
      await withDeadline(clock, patience, 'the receipt for a fragment', signal, inner =>
        abortable(confirmed.promise, inner),
      )
      reputation.delivered(confirmer)
    } catch (error) {
      this.#window = 1
      if (!signal.aborted) reputation.failed(confirmer, clock.now() - began)
      throw error
    }
  }

  async #publish({ name, length }: Shard, ...[head, values]: Parameters<typeof encodeFragment>): Promise<void> {
    this.#next.set(name, (head.start + values.length) % length)
    const data = encodeFragment(head, values)
    await this.#c.transport.publish(fragmentTopic(this.#c.run, name), data)
    this.bytes += data.length
  }
}
