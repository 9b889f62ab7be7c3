import type { Telemetry } from '../../../core/events/telemetry.ts'
import { isExpert, splitIndexOf } from '../../../core/model/shard-layout.ts'
import type { Clock } from '../../../core/time/clock.ts'
import type { Status } from '../../../network/membership/status.ts'

/** The least milliseconds between two records of one peer's status. */
const EVERY_MS = 10_000

/**
 * The least milliseconds between two records on average, however many peers there are. That makes 43,200 lines of some
 * 450 bytes a day, or 20 MB.
 */
const SPACING_MS = 2000

/** The milliseconds after which a silent peer is forgotten. One that has crashed never says that it leaves. */
const SILENT_MS = 600_000

/** The largest number of peers that are remembered. A malicious peer could invent any number. */
const MAX_PEERS = 4096

/** A longer list of shards is not recorded: a malicious peer could fill the disk. */
const MAX_SHARDS_CHARACTERS = 300

interface Sample {
  /** When the peer's last status arrived, whether or not it was recorded. */
  heardAt: number
  /** When the peer's last regular sample was recorded. */
  at: number
  /** Whether the peer has finished its steps. */
  finished: boolean
  /** The state that was last recorded. */
  recorded: Status['state']
}

/**
 * Records what other peers publish about themselves, now and then, so that a peer's records show the whole swarm: also
 * the status with which a peer begins to train, the first after its last step, and the one with which it leaves.
 */
export class StatusSamples {
  readonly #telemetry: Telemetry
  readonly #clock: Pick<Clock, 'now'>
  /** The latest sample of each peer, in the order of their last records. */
  readonly #latest = new Map<string, Sample>()

  constructor({ telemetry, clock }: { telemetry: Telemetry; clock: Pick<Clock, 'now'> }) {
    this.#telemetry = telemetry
    this.#clock = clock
  }

  receive(peer: string, status: Status): void {
    const now = this.#clock.now()
    this.#forgetSilent(now)
    const before = this.#latest.get(peer)
    const leaves = status.state === 'leaving'
    if (!before && (leaves || this.#latest.size >= MAX_PEERS)) return
    if (before) before.heardAt = now
    const isEarly = before !== undefined && !this.#isDue(before, status, now)
    const hasBegun = status.state === 'training' && (before?.recorded === 'joining' || before?.recorded === 'paused')
    if (isEarly && !leaves && !hasBegun) return
    // The status with which training begins has no loss yet, so it must not delay the next sample.
    const at = isEarly ? before.at : now
    this.#latest.delete(peer)
    const finished = before?.finished || status.state === 'lingering'
    if (!leaves) this.#latest.set(peer, { heardAt: now, at, finished, recorded: status.state })
    const { name, state, step, tokens, loss, staleness, tokensPerSecond, backend, shards, account } = status
    this.#telemetry.record({
      ...{ type: 'status', peer, name, state, step, tokens, loss, staleness, tokensPerSecond, backend },
      ...(account && { account }),
      ...(isWorthRecording(shards) && { shards }),
    })
  }

  #forgetSilent(now: number): void {
    for (const [peer, { heardAt }] of this.#latest) {
      if (now - heardAt < SILENT_MS) return
      this.#latest.delete(peer)
    }
  }

  #isDue({ at, finished }: Sample, { state }: Status, now: number): boolean {
    const spacing = Math.max(EVERY_MS, SPACING_MS * this.#latest.size)
    return now - at >= spacing || (state === 'lingering' && !finished)
  }
}

/** Whether a peer's shards are worth recording. Without experts, stages or slices, every peer hosts the same. */
function isWorthRecording(shards: readonly string[]): boolean {
  if (JSON.stringify(shards).length > MAX_SHARDS_CHARACTERS) return false
  return shards.some(shard => isExpert(shard) || splitIndexOf(shard) !== undefined)
}
