import { MurmurError } from '../../core/errors.ts'
import type { RunResult, Telemetry, TelemetryEvent } from '../../core/events/telemetry.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { Status } from '../../network/membership/status.ts'
import type { PeerId } from '../../network/transport.ts'
import type { Outcome } from '../api/page-protocol.ts'

/** Milliseconds for which a page goes on without any other peer, so that one which only reconnects costs no pause. */
const ALONE_MS = 10_000

const DESERTED = new MurmurError({ code: 'PEER_UNREACHABLE', message: 'All other peers have gone' })

/** Follows whether a page's training still reaches anybody. A page stores no model, so what it learns alone is lost. */
export class Company implements Telemetry {
  readonly #clock: Pick<Clock, 'sleep'>
  readonly #inviter: PeerId | undefined
  readonly #deserted = new AbortController()
  #waiting: AbortController | undefined
  #isEnding = false
  #hasInviterFinished = false
  #result: RunResult | undefined
  #hasBest = false

  /** @param inviter the peer that serves the page */
  constructor(clock: Pick<Clock, 'sleep'>, inviter: PeerId | undefined) {
    this.#clock = clock
    this.#inviter = inviter
  }

  /** Fires when the page has been alone for too long to train on. */
  get deserted(): AbortSignal {
    return this.#deserted.signal
  }

  record(event: TelemetryEvent): void {
    if (event.type === 'result') this.#result = event
    else if (event.type === 'report') this.#hasBest = event.bestModel !== undefined
    else if (event.type === 'membership') this.#await(event.live === 1 && !this.#isEnding)
    else if (event.type === 'state') {
      // After the last step the others leave as they should. A page that has slept stops, and then connects anew.
      if (event.state === 'connecting') this.#isEnding = false
      else this.#isEnding ||= event.state === 'lingering' || event.state === 'stopping'
      if (this.#isEnding) this.#await(false)
    }
  }

  receive(peer: PeerId, { state }: Pick<Status, 'state'>): void {
    if (peer === this.#inviter && state !== 'leaving') this.#hasInviterFinished = state === 'lingering'
  }

  /**
   * Says what has become of the page's model, once its training has ended.
   * @throws MurmurError `PEER_UNREACHABLE` if the others went before the run's end, and so may return
   */
  outcome(): Outcome {
    if (this.deserted.aborted && !this.#hasInviterFinished) throw DESERTED
    const holders = this.#result?.sharedWith ?? []
    // Slow pages may agree with each other long after the run's own peers have ended.
    const isApart = this.#hasInviterFinished && !holders.some(({ peer }) => peer === this.#inviter)
    if (isApart || holders.length === 0) return 'apart'
    return this.#hasBest ? 'earlier' : 'shared'
  }

  /** Starts or ends the wait for another peer. */
  #await(isAlone: boolean): void {
    this.#waiting?.abort()
    if (!isAlone) return
    this.#waiting = new AbortController()
    this.#clock.sleep(ALONE_MS, this.#waiting.signal).then(
      () => this.#deserted.abort(DESERTED),
      () => {}, // Another peer has come, or the page has left.
    )
  }
}
