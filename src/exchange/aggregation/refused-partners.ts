import { remember } from '../../core/remember.ts'
import { type ExchangeEvent, type ExchangeOutcome, type Telemetry, warn } from '../../core/telemetry.ts'
import type { PeerId } from '../../network/transport.ts'

/** Outcomes that are due to a partner's values, not to the network. */
const REASONS: Partial<Record<ExchangeOutcome, string>> = {
  'too-far': "their parameters are too far apart; compare the two peers' losses",
  'not-finite': 'the parameters of one of the two are not finite',
  invalid: 'one of the two sent implausible values',
}

const MAX_PARTNERS = 256

/** Identities are free, so their number must not fill the log. */
const MAX_WARNINGS = 32

/** The partners with which the latest exchange of some shard was refused, by either side. */
export class RefusedPartners {
  readonly #telemetry: Telemetry
  readonly #describe: (peer: PeerId) => string
  readonly #shards = new Map<PeerId, Set<string>>()
  #warnings = 0

  constructor(telemetry: Telemetry, describe: (peer: PeerId) => string) {
    this.#telemetry = telemetry
    this.#describe = describe
  }

  has(peer: PeerId): boolean {
    return (this.#shards.get(peer)?.size ?? 0) > 0
  }

  /** When this peer's own values were to blame, and have been replaced. */
  forget(): void {
    for (const shards of this.#shards.values()) shards.clear()
  }

  note({ partner, shard, outcome }: Pick<ExchangeEvent, 'partner' | 'shard' | 'outcome'>): void {
    const shards = this.#shards.get(partner)
    if (outcome === 'ok') shards?.delete(shard)
    const reason = REASONS[outcome]
    if (!reason) return
    remember(this.#shards, partner, (shards ?? new Set<string>()).add(shard), MAX_PARTNERS)
    if (shards || this.#warnings++ >= MAX_WARNINGS) return
    warn(this.#telemetry, 'partner-refused', `Averaging with ${this.#describe(partner)} was refused: ${reason}`)
  }
}
