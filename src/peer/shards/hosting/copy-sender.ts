import { warn } from '../../../core/events/telemetry.ts'
import { withDeadline } from '../../../core/time/deadline.ts'
import { progressClock } from '../../../core/time/progress-clock.ts'
import type { PeerId } from '../../../network/transport.ts'
import type { RunProgress } from '../../progress/run-progress.ts'
import { heirsOf, offerShards } from '../../transfer/hand-over.ts'
import { transferTimeout } from '../../transfer/state-protocol.ts'
import type { SplitComponents } from './split-components.ts'

/** The largest share of the time, and so of its link, that a host spends on sending copies. */
const COPY_SHARE = 0.05

/** The milliseconds of sending that a host may save up and spend at once. Early in a run, copies age fast. */
const BURST_MS = 5000

/** A new copy is due when the shard has `growth` times the steps of the last copy, or any new steps after `ms`. */
const DUE = { growth: 1.25, ms: 60_000 }

const LOOK_MS = 250

/** The number of failed attempts before a warning. The others may not have noticed yet that a second host is gone. */
const ATTEMPTS = 2

interface Sent {
  holder: PeerId
  steps: number
  at: number
}

type SenderComponents = SplitComponents & Pick<RunProgress, 'reports'>

/**
 * Has another member keep a recent copy of each stage, slice or expert that this peer alone hosts, so that the run
 * survives the loss of this peer.
 */
export class CopySender {
  readonly #c: SenderComponents
  readonly #sent = new Map<string, Sent>()
  readonly #failures = new Map<string, number>()
  readonly #recorded = new Map<string, PeerId | null>()

  constructor(components: SenderComponents) {
    this.#c = components
  }

  /** Sends copies as they fall due, until the signal fires. Then rejects with its reason. */
  async run(signal: AbortSignal): Promise<never> {
    const { clock, parts } = this.#c
    for (let paidAt = -Infinity; ; ) {
      const began = clock.now()
      let leastMs = LOOK_MS
      for (const name of parts.names)
        if (this.#isDue(name) && !(await this.#send(name, signal)))
          leastMs = 1000 * this.#c.specification.heartbeat.timeout
      paidAt = Math.max(paidAt, began - BURST_MS / COPY_SHARE) + (clock.now() - began) / COPY_SHARE
      await clock.sleep(Math.max(leastMs, paidAt - clock.now()), signal)
    }
  }

  #isDue(name: string): boolean {
    const { clock, parts, member } = this.#c
    const [steps, sent] = [parts.own(name)?.steps, this.#sent.get(name)]
    if (!steps || !member.life.isReady || member.membership.hosts(name).length > 0) return false
    if (!sent || !member.membership.get(sent.holder)) return true
    return steps >= DUE.growth * sent.steps || (steps !== sent.steps && clock.now() - sent.at >= DUE.ms)
  }

  /** Offers a copy to one member after another. Returns false if there are other members, and none took it. */
  async #send(name: string, signal: AbortSignal): Promise<boolean> {
    const { clock, parts, member, reports, telemetry } = this.#c
    const [{ shards, length }, { steps, version }] = [parts.layouts.get(name)!, parts.own(name)!]
    const heirs = heirsOf(member.membership, name, parts.names)
    const progress = progressClock(clock, member.stateBytesSent)
    for (const holder of heirs) {
      if (version > 0) await reports.exchangeReports(holder, signal)
      // If an offer fails, the next member is asked. A warning follows if none takes the copy.
      const isKept = await withDeadline(progress, transferTimeout(length), `copying ${name}`, signal, inner =>
        offerShards({ ...this.#c, reputation: member.reputation }, holder, shards, inner),
      ).catch(() => signal.throwIfAborted())
      if (!isKept) continue
      this.#sent.set(name, { holder, steps, at: clock.now() })
      this.#failures.delete(name)
      this.#record(name, holder)
      return true
    }
    this.#record(name, null)
    if (heirs.length === 0) return true
    this.#failures.set(name, 1 + (this.#failures.get(name) ?? 0))
    if (this.#failures.get(name) === ATTEMPTS)
      warn(
        telemetry,
        'part-not-copied',
        `No other member takes a copy of ${name}, so the run depends on this peer's disk`,
      )
    return false
  }

  #record(shard: string, holder: PeerId | null): void {
    if (this.#recorded.get(shard) !== holder) this.#c.telemetry.record({ type: 'shard-copy', shard, holder })
    this.#recorded.set(shard, holder)
  }
}
