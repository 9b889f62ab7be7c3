import { ALL_PEERS, type ExchangeFailure } from '../../core/events/telemetry.ts'
import type { PeerId } from '../../network/transport.ts'
import type { AveragerComponents, AveragingCounters, ExchangeOutcome } from '../averager.ts'
import { exchangeEvent } from '../failure.ts'
import type { Link, Verdict } from './link.ts'
import type { Mixed, Received } from './mixer.ts'

interface Subject {
  /** The id of the publication, among its publisher's. */
  id: number
  shard: string
  ms: number
}

/**
 * Records what becomes of publications. Each neighbour's publication counts as one exchange that this peer initiated, because this peer
 * has subscribed to it and decides whether to take it. So a refused one is a failed exchange wherever exchanges are counted.
 */
export class Recorder {
  readonly #c: Pick<AveragerComponents, 'telemetry' | 'transport'>
  readonly #counters: AveragingCounters
  readonly #takeBytes: (link: Link) => number
  readonly #loggedOverflows = new WeakMap<Link, number>()

  /** @param takeBytes returns the bytes that have come from a neighbour since the last call */
  constructor(
    components: Pick<AveragerComponents, 'telemetry' | 'transport'>,
    counters: AveragingCounters,
    takeBytes: (link: Link) => number,
  ) {
    this.#c = components
    this.#counters = counters
    this.#takeBytes = takeBytes
  }

  /** Records this peer's own publication. Any member could have subscribed to it, so its partner is all peers. */
  published({ id, ...subject }: Subject, outcome: ExchangeOutcome, bytesSent: number): void {
    const sent = { role: 'responder', partner: ALL_PEERS, id: idOf(this.#c.transport.id, id) } as const
    this.#c.telemetry.record(exchangeEvent({ ...subject, ...sent, outcome, bytesSent }))
  }

  /** @param covered what the publication counts for if it was mixed: see `ExchangeEvent.covered` */
  mixed(
    { received: { link, id, header }, outcome, weight, staleness, distance }: Mixed,
    ms: number,
    covered: number,
  ): void {
    this.#received(
      link,
      { id, shard: header.shard, ms },
      { outcome, weight, staleness, distance, ...(outcome === 'ok' && { covered }) },
    )
  }

  /** Records that a neighbour's publication never became usable. */
  missed(link: Link, subject: Subject, outcome: ExchangeFailure): void {
    this.#received(link, subject, { outcome })
  }

  /**
   * Counts a publication that this peer had no room for as refused. A neighbour can cause any number of those, so the log gets only
   * one for each of this peer's own `publications`.
   */
  overflowed({ link, id, header: { shard } }: Received, publications: number): void {
    const logged = this.#loggedOverflows.get(link) ?? 0
    if (logged > publications) this.#counters.dropped.busy = (this.#counters.dropped.busy ?? 0) + 1
    else {
      this.#loggedOverflows.set(link, logged + 1)
      this.missed(link, { id, shard, ms: 0 }, 'busy')
    }
  }

  /** Records that no link to a chosen neighbour could be opened. */
  unreachable(partner: PeerId, { id, ...subject }: Subject, outcome: ExchangeFailure): void {
    this.#c.telemetry.record(exchangeEvent({ ...subject, role: 'initiator', partner, id: idOf(partner, id), outcome }))
  }

  /** Records that a neighbour has refused this peer's publication. */
  refused({ peer }: Link, { id, shard, outcome }: Verdict): void {
    const refusal = { role: 'responder', partner: peer, id: idOf(this.#c.transport.id, id), ms: 0 } as const
    this.#c.telemetry.record(exchangeEvent({ ...refusal, shard, outcome }))
  }

  #received(link: Link, { id, ...subject }: Subject, report: Partial<Mixed> & Pick<Mixed, 'outcome'>): void {
    const [counters, { outcome }, bytesReceived] = [this.#counters, report, this.#takeBytes(link)]
    counters.bytesReceived += bytesReceived
    if (outcome === 'ok') counters.served += 1
    else counters.dropped[outcome] = (counters.dropped[outcome] ?? 0) + 1
    const taken = { role: 'initiator', partner: link.peer, id: idOf(link.peer, id), bytesReceived } as const
    this.#c.telemetry.record(exchangeEvent({ ...subject, ...taken, ...report }))
  }
}

const idOf = (publisher: string, id: number): string => `${publisher.slice(-8)}-${id}`
