import type { AnswerEvent, CallsEvent, ExchangeEvent, Recorded } from '../../core/events/telemetry.ts'
import { ACTIVATIONS, type AuditContent, MOST_LISTED } from './audit-record.ts'

type Item<T extends 'answers' | 'exchanges' | 'membership' | 'transfers'> = Extract<
  AuditContent,
  { type: T }
>['listed'][number]
type Parameters = Extract<AuditContent, { type: 'parameters' }>

/** Sums up a peer's events since the audit log was last written. Its size is bounded however much has happened. */
export class AuditSummary {
  readonly #changes = new Listed<Item<'membership'>>()
  readonly #exchanges = new Listed<Item<'exchanges'>>()
  readonly #answers = new Listed<Item<'answers'>>()
  readonly #transfers = new Listed<Item<'transfers'>>()
  readonly #parameters: Parameters[] = []

  add(event: Recorded): void {
    if (event.type === 'exchange' && event.outcome === 'ok') this.#addExchange(event)
    else if (event.type === 'answer' && event.role === 'responder') this.#addAnswer(event)
    else if (event.type === 'transfer') this.#addTransfer(event)
    else if (event.type === 'calls') this.#addCalls(event)
    else if (event.type === 'membership') {
      const { change, peer } = event
      this.#changes.add(String(this.#changes.size), () => ({ change, peer }))
    } else if (event.type === 'checkpoint' && event.sha256) {
      const { step, path, sha256 } = event
      this.#parameters.push({ type: 'parameters', step, file: path.split(/[\\/]/).at(-1)!, sha256 })
      if (this.#parameters.length > MOST_LISTED) this.#parameters.shift()
    }
  }

  records(): AuditContent[] {
    const [changes, exchanges, answers] = [this.#changes, this.#exchanges, this.#answers]
    return [
      ...(changes.size > 0 ? [{ type: 'membership', ...changes.content } as const] : []),
      ...(exchanges.size > 0 ? [{ type: 'exchanges', ...exchanges.content } as const] : []),
      ...(answers.size > 0 ? [{ type: 'answers', ...answers.content } as const] : []),
      ...(this.#transfers.size > 0 ? [{ type: 'transfers', ...this.#transfers.content } as const] : []),
      ...this.#parameters,
    ]
  }

  #addExchange({ partner, shard, weight }: ExchangeEvent): void {
    this.#exchanges.add(`${partner} ${shard}`, before => ({
      partner,
      shard,
      count: (before?.count ?? 0) + 1,
      weight: (before?.weight ?? 0) + weight,
    }))
  }

  /**
   * Counts calls between the hosts of a split model as transfers. Whoever answers a call gets activations, and whoever
   * makes it gets their gradient. Both can reveal the text.
   */
  #addCalls({ partner, ms, failed, bytesSent: bytes, laterHosts = [] }: CallsEvent): void {
    const sent = { address: '', content: ACTIVATIONS }
    this.#addTransfer({ ...sent, partner, bytes }, ms.length + failed)
    for (const host of laterHosts) this.#addTransfer({ ...sent, partner: host, bytes: 0 }, 0)
  }

  #addTransfer({ partner, address, content, bytes }: Omit<Item<'transfers'>, 'count'>, count = 1): void {
    this.#transfers.add(`${partner} ${content}`, before => ({
      partner,
      address: address.replaceAll(/\/p2p\/\w+/g, '').slice(0, 96),
      content,
      count: (before?.count ?? 0) + count,
      bytes: (before?.bytes ?? 0) + bytes,
    }))
  }

  /** Counts an answer to another peer, also one that was cut short. */
  #addAnswer({ partner, model, asked, answered }: AnswerEvent): void {
    this.#answers.add(`${partner} ${model}`, before => ({
      partner,
      model,
      count: (before?.count ?? 0) + 1,
      asked: (before?.asked ?? 0) + asked,
      answered: (before?.answered ?? 0) + answered,
    }))
  }
}

/** The items of one record. Those that find no room are counted. */
class Listed<T> {
  readonly #items = new Map<string, T>()
  #unlisted = 0

  get size(): number {
    return this.#items.size
  }

  get content(): { listed: T[]; unlisted: number } {
    return { listed: [...this.#items.values()], unlisted: this.#unlisted }
  }

  add(key: string, after: (before: T | undefined) => T): void {
    const before = this.#items.get(key)
    if (before === undefined && this.size === MOST_LISTED) this.#unlisted++
    else this.#items.set(key, after(before))
  }
}
