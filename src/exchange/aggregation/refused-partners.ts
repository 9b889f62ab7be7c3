import { type ExchangeEvent, type ExchangeOutcome, type Telemetry, warn } from '../../core/events/telemetry.ts'
import { remember } from '../../core/math/remember.ts'
import type { PeerId } from '../../network/transport.ts'

/** Outcomes that are due to a partner's values, not to the network. */
const REASONS: Partial<Record<ExchangeOutcome, string>> = {
  'too-far': "their parameters are too far apart; compare the two peers' losses",
  'not-finite': 'the parameters of one of the two are not finite',
  invalid: 'one of the two sent implausible values',
}

/** The outcomes in which a setting of the run has refused an update that arrived. */
export type Refusal = 'too-stale' | 'too-far'

/** Fewer exchanges with a partner do not show how it usually fares. */
const ENOUGH = 8

const MAX_PARTNERS = 256

/** The most warnings in a session. Identities are free, so their number must not fill the log. */
const MAX_WARNINGS = 32

/** The partners with which the latest exchange of some shard was refused, by either side, and those that were refused most of the time. */
export class RefusedPartners {
  readonly #telemetry: Telemetry
  readonly #describe: (peer: PeerId) => string
  readonly #shards = new Map<PeerId, Set<string>>()
  /**
   * For each partner, the exchanges that this peer initiated and in which an update arrived, and how many were refused.
   */
  readonly #tallies = new Map<PeerId, { tried: number; refusals: number }>()
  /** For each partner, the kind of the first refusal since an exchange with it last succeeded. */
  readonly #causes = new Map<PeerId, Refusal>()
  /** The number of refusals with each cause, whether this peer initiated or answered. */
  #refusals: Record<Refusal, number> = { 'too-stale': 0, 'too-far': 0 }
  #warnings = 0

  constructor(telemetry: Telemetry, describe: (peer: PeerId) => string) {
    this.#telemetry = telemetry
    this.#describe = describe
  }

  has(peer: PeerId): boolean {
    return (this.#shards.get(peer)?.size ?? 0) > 0
  }

  /** The partners whose updates were refused more often than taken. */
  mostly(): { peer: PeerId; tried: number; refusals: number }[] {
    const tallies = [...this.#tallies].map(([peer, tally]) => ({ peer, ...tally }))
    return tallies.filter(({ tried, refusals }) => tried >= ENOUGH && 2 * refusals > tried)
  }

  /** The more frequent cause of refusals, if there was any. */
  get usual(): Refusal | undefined {
    const { 'too-stale': stale, 'too-far': far } = this.#refusals
    return stale + far === 0 ? undefined : stale > far ? 'too-stale' : 'too-far'
  }

  /**
   * Forgets the refusals that were due to values. Call it when this peer's own values were to blame, and have been
   * replaced.
   */
  forget(): void {
    for (const shards of this.#shards.values()) shards.clear()
    if (this.usual !== 'too-far') return
    this.#tallies.clear()
    this.#causes.clear()
    this.#refusals = { 'too-stale': 0, 'too-far': 0 }
  }

  note({ role, partner, shard, outcome }: Pick<ExchangeEvent, 'role' | 'partner' | 'shard' | 'outcome'>): void {
    const isRefusal = outcome === 'too-stale' || outcome === 'too-far'
    if (outcome === 'ok') this.#causes.delete(partner)
    if (isRefusal) {
      // Sites that a staleness bound keeps from averaging drift apart, until they are refused for their distance too.
      const cause = this.#causes.get(partner) ?? outcome
      remember(this.#causes, partner, cause, MAX_PARTNERS)
      this.#refusals[cause] += 1
    }
    if (role === 'initiator' && (isRefusal || outcome === 'ok')) {
      const { tried = 0, refusals = 0 } = this.#tallies.get(partner) ?? {}
      remember(this.#tallies, partner, { tried: tried + 1, refusals: refusals + Number(isRefusal) }, MAX_PARTNERS)
    }
    const shards = this.#shards.get(partner)
    if (outcome === 'ok') shards?.delete(shard)
    const reason = REASONS[outcome]
    if (!reason) return
    remember(this.#shards, partner, (shards ?? new Set<string>()).add(shard), MAX_PARTNERS)
    if (shards || this.#warnings++ >= MAX_WARNINGS) return
    warn(this.#telemetry, 'partner-refused', `Averaging with ${this.#describe(partner)} was refused: ${reason}`)
  }
}
