import { remember } from '../../core/math/remember.ts'
import type { Shard } from '../../core/model/layout.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { PeerId } from '../../network/transport.ts'
import type { PartnerTrust } from '../aggregation/partner-trust.ts'
import type { StalenessPolicy } from '../aggregation/staleness.ts'
import { type AveragerComponents, type Contribution, countOutcome, type ExchangeOutcome } from '../averager.ts'
import type { CodecId, NamedCodec } from '../compression/codecs.ts'
import { wireFormat } from '../compression/wire-format.ts'
import { aggregatedViews } from '../pairing/aggregated-views.ts'
import { Initiator } from '../pairing/initiator.ts'
import { AVERAGE_PROTOCOL, MOST_REST_MS, type PairOffer } from '../pairing/protocol.ts'
import { Responder } from '../pairing/responder.ts'
import { SiteSwap } from '../pairing/site-swap.ts'
import { Swap } from '../pairing/swap.ts'
import type { View } from '../pairing/view.ts'
import type { PartnerChoice } from '../topology/partner-choice.ts'
import type { ExchangeContext, ExchangeProtocol, ExchangeResult } from './asynchronous.ts'

/** Milliseconds until the next offer to a partner that was busy, at least, or could not be reached. */
const LEAST_MS = 1000

/** The largest number of partners that are remembered. */
const MOST_PARTNERS = 4096

/**
 * Tracks when slower partners, such as phones, can afford their next exchange. They say it with each exchange; one that
 * refuses an offer all the same is left alone for twice as long. One that cannot be reached may be lost, which the
 * swarm learns seconds later.
 */
export class PartnerPace {
  readonly #clock: Pick<Clock, 'now'>
  readonly #paces = new Map<PeerId, { ms: number; next: number }>()

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock
  }

  isDue(partner: PeerId): boolean {
    return this.#clock.now() >= (this.#paces.get(partner)?.next ?? 0)
  }

  /**
   * Records the outcome of an exchange.
   * @param rest the milliseconds for which the partner asked to be left alone
   * @returns milliseconds until the next offer to it
   */
  after(partner: PeerId, outcome: ExchangeOutcome, rest: number): number {
    const before = this.#paces.get(partner)?.ms ?? 0
    this.#paces.delete(partner)
    const ms = outcome === 'busy' ? Math.min(MOST_REST_MS, Math.max(LEAST_MS, 2 * before)) : rest
    const pause = outcome === 'unreachable' ? LEAST_MS : ms
    if (pause === 0) return 0
    remember(this.#paces, partner, { ms, next: this.#clock.now() + pause }, MOST_PARTNERS)
    return pause
  }
}

/** What makes one algorithm of pairs differ from another. */
export interface PairsInit extends PartnerChoice {
  codec: CodecId | NamedCodec
  /** The weight that this peer asks for, and the most that it grants. */
  policy: StalenessPolicy
  /** Bounds what a partner can do, unless the program has a rule of its own for that. @default each counts in full */
  trust?: PartnerTrust | undefined
  /**
   * How this site counts, where views are of the parameters themselves. @default all sites weigh the same, and share no
   * moments
   */
  contribution?: Contribution | undefined
  /** The number of values in the longest view. @default that of the longest shard */
  longest?: number
  /** What to exchange of a shard that is due. */
  view(shard: Shard): View
  /** What a partner's offer is about. */
  find(offer: Pick<PairOffer, 'shard' | 'draw'>): View | undefined
}

/**
 * Creates the exchanges of an algorithm in which pairs agree on a single delta. They run one at a time, whether
 * initiated or answered.
 */
export function inPairs(components: AveragerComponents, context: ExchangeContext, init: PairsInit): ExchangeProtocol {
  const { timeout, longest, step, stepsAhead, stepMs, isOverdrawn, rest, onBytes, counters } = context
  const { reputation } = components
  const shared = { codec: wireFormat(init.codec), timeout, policy: init.policy, step, stepsAhead, onBytes }
  const longestView = init.longest ?? longest
  const aggregated = aggregatedViews(components, longestView)
  const trust = components.aggregate ? undefined : init.trust
  const site = init.contribution && new SiteSwap(components, init.contribution)
  const swap = new Swap(components, { longest: longestView, codec: shared.codec.encoding, trust, site })
  /** Milliseconds of the fastest exchange that this peer initiated. */
  let fastest = Infinity
  const slow = () => Math.max(LEAST_SLOW_MS, SLOW * fastest)
  const responder = new Responder(
    { ...components, swap },
    {
      ...shared,
      stepMs,
      isOverdrawn,
      isHeld: components.isHeld,
      rest,
      patience: () => (context.isPaced ? slow() + (site ? SLOW * stepMs() : 0) : Infinity),
      find: offer => {
        const view = init.find(offer)
        return view && aggregated(view)
      },
      onServed: () => {
        counters.served += 1
      },
    },
  )
  const { turns } = responder
  const initiator = new Initiator({ ...components, swap, turns }, shared)
  const pace = new PartnerPace(components.clock)
  /**
   * The milliseconds for which to avoid a slow partner. One slow link would otherwise take most of the time of its fast
   * partners.
   */
  const restOfSlow = (outcome: ExchangeOutcome, ms: number) => {
    if (outcome === 'ok') fastest = Math.min(fastest, ms)
    if (site) return 0 // no other partner can stand in for a site's data
    return context.isPaced && outcome !== 'cancelled' && ms > slow() ? REST * ms : 0
  }
  return {
    begin: async () => {
      for (const shard of components.shards) await swap.begin(init.view(shard))
    },
    answers: { [AVERAGE_PROTOCOL.id]: (channel, signal) => responder.answer(channel, signal) },
    refuse: () => responder.refuseOffers(),
    end: async () => responder.clear(),
    async exchange(shard, signal) {
      let failed: ExchangeResult | undefined
      while (!signal.aborted) {
        // This rejects only when the signal fires, and the exchange below then ends at once.
        await turns.idle(signal).catch(() => {})
        const partner = components.isHeld?.() ? undefined : init.pick(shard.name)
        if (partner === undefined || !pace.isDue(partner)) return failed ?? { outcome: 'no-partner' }
        const isProven = reputation.isProven(partner)
        if (failed && !isProven) return failed
        if (failed) countOutcome(counters, failed.outcome)
        const begun = components.clock.now()
        const result = await initiator.exchange(aggregated(init.view(shard)), partner, signal)
        if (!result) continue
        const { outcome, rest } = result
        if (outcome === 'ok') init.trust?.initiated(partner, shard.name)
        const avoided = Math.max(
          pace.after(partner, outcome, rest),
          restOfSlow(outcome, components.clock.now() - begun),
        )
        if (avoided > 0) reputation.rest(partner, avoided)
        if (outcome === 'ok' || isProven || failed) return result
        failed = result // a try costs time, but not the exchange: one that has proven something takes its place
      }
      return { outcome: 'cancelled' }
    },
  }
}

/** A partner is slow whose exchange takes this many times as long as the fastest one. It is avoided for `REST` times as long. */
const SLOW = 4
const REST = 8

/** An exchange that takes fewer milliseconds than this is never slow enough to avoid its partner. */
const LEAST_SLOW_MS = 1000
