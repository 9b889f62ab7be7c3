import * as z from 'zod'
import type { ProcessorTime } from '../../core/machine/processor-time.ts'
import { count, keyDocumentation } from '../../core/settings/setting.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { Contribution } from '../averager.ts'
import type { Traffic } from '../metered-channel.ts'

/** The settings of an algorithm whose peers find the time between exchanges themselves. */
export const pacing = (description = 'Time between two exchanges of the same shard.') => ({
  every: z
    .union([z.literal('auto'), count(1_000_000_000)])
    .default('auto')
    .register(keyDocumentation, {
      description: `${description} \`auto\` adapts to CPU and bandwidth.`,
      unit: 'local steps',
    }),
  budget: z.number().min(0.001).max(1e9).optional().register(keyDocumentation, {
    description: "Cap on a peer's exchange traffic, sent and received together.",
    unit: 'megabytes an hour',
    only: 'every: auto',
  }),
})

/** Checks that there is a budget only where the time between exchanges can follow it. */
export function requireAuto(
  { every, budget }: { every: number | 'auto'; budget?: number | undefined },
  context: z.RefinementCtx,
): void {
  if (budget === undefined || every === 'auto') return
  context.addIssue({ code: 'custom', path: ['budget'], message: 'left out where `every` is a number' })
}

/** Share of the peer's processor time that exchanges may use: what a busy machine trains less. */
const PROCESSOR_SHARE = 0.03

/** Share of the link that exchanges may use in each direction, on average. */
const LINK_SHARE = 0.5

/** The fastest of so many transfers says what the link carries; one with a slow partner says nothing about it. */
const RECENT_TRANSFERS = 16

/**
 * The number of local steps after which a shard is due although exchanges have used their shares: peers that never
 * exchange drift apart.
 */
const LONGEST_PERIOD = 100

/**
 * Partners count as far away at this multiple of a shard's usual distance, which is a mean over about `USUAL_OVER`
 * exchanges.
 */
const FAR = 2
const USUAL_OVER = 16

/** Exchanges that others may initiate before this peer has paid for the last ones. */
const MOST_OWED = 4

export interface PaceInit {
  /** The number of shards. */
  shards: number
  /** The most bytes an hour that exchanges may take, sent and received. @default any number */
  budget?: number | undefined
}

interface PaceComponents {
  contribution?: Pick<Contribution, 'period'> | undefined
  clock: Clock
  /** Reads the processor time used so far. Absent where exchanges take none, as in virtual time. */
  processorTime?: (() => ProcessorTime) | undefined
}

/**
 * Decides when a peer can afford its next exchange. Every exchange, initiated or answered, is charged to accounts: of
 * processor time, of time on the link, and of bytes where there is a budget. The time that passes pays them off at a
 * fixed rate, and the next exchange is due when nothing is owed. At most one exchange of a shard begins at each step.
 * While partners are far away, as after a network was split, time pays twice as much.
 */
export class ExchangeBudget {
  readonly #processor: Account
  readonly #link: Account
  readonly #budget: Account | undefined
  readonly #period: () => number
  readonly #throughputs: number[] = []
  /** Local steps finished when each shard's last exchange began. */
  readonly #begun: number[]
  /** For each shard, the usual distance to a partner, and whether the last one was far away. */
  readonly #distances = new Map<number, { usual: number; isFar: boolean }>()

  constructor({ clock, processorTime, contribution }: PaceComponents, { shards, budget }: PaceInit) {
    this.#period = () => contribution?.period() ?? Infinity
    this.#processor = new Account(PROCESSOR_SHARE, () => processorTime?.().process ?? 0)
    this.#link = new Account(2 * LINK_SHARE, () => clock.now())
    this.#budget = budget === undefined ? undefined : new Account(budget / 3_600_000, () => clock.now())
    this.#begun = new Array<number>(shards).fill(0)
  }

  /** Picks the shard that has waited longest, if an exchange may begin now, and counts that exchange as begun. */
  next(step: number): number | undefined {
    const oldest = Math.min(...this.#begun)
    const waited = step - oldest
    const shard = this.#begun.indexOf(oldest)
    const haste = this.#distances.get(shard)?.isFar ? 2 : 1
    const isPaid = (this.#processor.owed(haste) <= 0 || waited >= this.#period()) && this.#link.owed(haste) <= 0
    const isWithinBudget = !this.#budget || this.#budget.owed() <= 0
    if (waited <= 0 || !isWithinBudget || !(isPaid || waited >= LONGEST_PERIOD)) return undefined
    this.#begun[shard] = step
    return shard
  }

  /** Notes that a shard is exchanged at a partner's request, which counts as its turn. */
  answered(shard: number, step: number): void {
    this.#begun[shard] = step
  }

  /** Records the root mean square distance to the partner of a shard's exchange. */
  found(shard: number, distance: number): void {
    const usual = this.#distances.get(shard)?.usual ?? distance
    this.#distances.set(shard, { usual: usual + (distance - usual) / USUAL_OVER, isFar: distance > FAR * usual })
  }

  /** Whether others have had so much of this peer's link and processor that it refuses their offers for a while. */
  get isOverdrawn(): boolean {
    return this.#limits.some(account => account?.isOverdrawn)
  }

  /** Milliseconds after which this peer can afford another exchange besides the one under way, and not be overdrawn. */
  get rest(): number {
    return Math.max(...this.#limits.map(account => account?.rest ?? 0))
  }

  /**
   * The accounts that limit answers. A site with a period answers its partners whatever that costs its processor, since
   * they have one too.
   */
  get #limits(): (Account | undefined)[] {
    return [this.#period() < Infinity ? undefined : this.#processor, this.#link, this.#budget]
  }

  charge({ bytesSent, bytesReceived, processorMs = 0, throughput }: Traffic): void {
    const bytes = bytesSent + bytesReceived
    if (throughput !== undefined) this.#throughputs.push(throughput)
    if (this.#throughputs.length > RECENT_TRANSFERS) this.#throughputs.shift()
    this.#processor.charge(processorMs)
    if (this.#throughputs.length > 0) this.#link.charge(bytes / Math.max(...this.#throughputs))
    this.#budget?.charge(bytes)
  }
}

/**
 * What exchanges have used and time has not paid for yet. Time saves up for one exchange at most, so that the time that an exchange
 * takes counts for it.
 */
class Account {
  readonly #rate: number
  readonly #time: () => number
  #owed = 0
  #settled: number
  /** The highest charge of one exchange. */
  #highest = 0

  /** @param rate what a millisecond of `time` pays */
  constructor(rate: number, time: () => number) {
    this.#rate = rate
    this.#time = time
    this.#settled = time()
  }

  charge(amount: number): void {
    this.#owed = this.owed() + amount
    this.#highest = Math.max(this.#highest, amount)
  }

  /**
   * What is owed now; below 0 if something is saved. @param haste a factor on what the time since the last call pays
   */
  owed(haste = 1): number {
    const now = this.#time()
    this.#owed = Math.max(-this.#highest, this.#owed - haste * this.#rate * (now - this.#settled))
    this.#settled = now
    return this.#owed
  }

  get isOverdrawn(): boolean {
    return this.owed() > MOST_OWED * this.#highest
  }

  get rest(): number {
    return Math.max(0, this.owed() + (2 - MOST_OWED) * this.#highest) / this.#rate
  }
}
