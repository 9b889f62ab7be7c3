import { asError, isErrorCode, MurmurError, messageOf } from '../../core/errors.ts'
import type { Clock } from '../../core/time/clock.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import { isVersionConflict } from '../../network/protocol-mismatch.ts'
import type { Channel, PeerId, Transport } from '../../network/transport.ts'

export interface SourcesComponents {
  transport: Transport
  /**
   * Returns the peers to ask, the best first. Called again for each pass over them, so that newly found peers count.
   */
  candidates(): readonly PeerId[]
  clock: Clock
}

/** Something large that several peers have. */
export interface Wanted {
  protocol: string
  /** Whether a broken transfer can be resumed only from the peer that began it. @default from any peer */
  sticky?: boolean
  /** Returns the number of bytes that are still missing. */
  missing(): number
  /** Takes what one peer has of it; nothing if that peer is busy. */
  takeFrom(channel: Channel, signal: AbortSignal): Promise<'taken' | 'busy'>
}

/** An attempt that failed. */
export interface SourceFailure {
  peer: PeerId
  reason: string
}

/** The milliseconds in which a stream must open. */
const OPEN_TIMEOUT = 30_000

/**
 * The milliseconds between two passes over the candidates, and the passes without progress before giving up. There are
 * more where no peer could be reached at all, because others may be found meanwhile.
 */
const PASS = { pause: 1000, fruitless: 5, unreached: 30 }

/** The most attempts at a peer that cannot be reached or breaks off. A peer that sends wrong data gets only one. */
const MAX_ATTEMPTS = 3

/** An attempt that brought this much starts the count anew: a long transfer may break many times, as at a relay's limit. */
const PROGRESS_BYTES = 512 * 1024

/** Milliseconds for which such a source may then be unreachable, as while a router or relay restarts. */
const OUTAGE_MS = 30_000

/**
 * The passes for which a peer may go on starting. It publishes its run before it has compiled or tokenized anything.
 */
const STARTING_PASSES = 60

/**
 * Fetches something large, such as parameters or a model's file, from any of the peers that have it. When one dies,
 * what it has sent stays, and the rest comes from the next one.
 */
export class Sources {
  /** The attempts that failed, in order. */
  readonly failures: SourceFailure[] = []
  /** The error of a peer that has another version of the protocol. */
  versionConflict: unknown
  readonly #components: SourcesComponents
  readonly #wanted: Wanted
  readonly #attempts = new Map<PeerId, number>()
  readonly #starting = new Map<PeerId, number>()
  /** Until when to wait for peers whose transfer broke after it had made progress. */
  readonly #awaited = new Map<PeerId, number>()
  #hasReached = false

  constructor(components: SourcesComponents, wanted: Wanted) {
    this.#components = components
    this.#wanted = wanted
  }

  /**
   * Asks one peer after the other until nothing is missing. Waits for busy peers as long as the signal lets it, and a
   * minute for those that are still starting.
   * @returns false if there is no peer left to ask
   * @throws MurmurError `STORAGE_FAILED`, which no other peer can help; the signal's reason
   */
  async takeAll(signal: AbortSignal): Promise<boolean> {
    const { candidates, clock } = this.#components
    for (let fruitless = 0; fruitless < this.#patience(); ) {
      fruitless += 1
      for (const peer of new Set(candidates())) {
        if ((this.#attempts.get(peer) ?? 0) >= MAX_ATTEMPTS) continue
        const before = this.#wanted.missing()
        const answer = await this.#takeFrom(peer, signal)
        const missing = this.#wanted.missing()
        if (missing === 0) return true
        if (missing < before || answer === 'busy') fruitless = 0
      }
      await clock.sleep(PASS.pause, signal)
    }
    return false
  }

  #patience(): number {
    return this.#attempts.size > 0 && !this.#hasReached ? PASS.unreached : PASS.fruitless
  }

  /** Asks one peer. For a `sticky` transfer, asks it again as long as its broken attempts make progress. */
  async #takeFrom(peer: PeerId, signal: AbortSignal): Promise<'taken' | 'busy' | 'failed'> {
    for (;;) {
      const before = this.#wanted.missing()
      const answer = await this.#tryFrom(peer, signal)
      const staysOn = this.#wanted.sticky && before - this.#wanted.missing() >= PROGRESS_BYTES
      if (answer !== 'failed' || !staysOn || this.#attempts.get(peer) === MAX_ATTEMPTS) return answer
      await this.#components.clock.sleep(PASS.pause, signal)
    }
  }

  async #tryFrom(peer: PeerId, signal: AbortSignal): Promise<'taken' | 'busy' | 'failed'> {
    const { transport, clock } = this.#components
    const wanted = this.#wanted
    const before = wanted.missing()
    let channel: Channel | undefined
    try {
      channel = await withDeadline(clock, OPEN_TIMEOUT, `opening a stream to ${peer}`, signal, inner =>
        transport.open(peer, wanted.protocol, inner, wanted.missing()),
      )
      this.#hasReached = true
      const taken = await wanted.takeFrom(channel, signal)
      channel.close().catch(error => channel?.abort(error))
      return taken
    } catch (error) {
      channel?.abort(asError(error))
      signal.throwIfAborted()
      if (isErrorCode(error, 'STORAGE_FAILED')) throw error
      if (!isErrorCode(error, 'PEER_UNREACHABLE')) this.#hasReached = true
      if (this.#mayAnswerLater(peer, error)) return 'busy'
      this.#countFailure(peer, error, before - wanted.missing())
      return 'failed'
    }
  }

  #mayAnswerLater(peer: PeerId, error: unknown): boolean {
    if (isStarting(error)) return this.#waitFor(peer)
    return isErrorCode(error, 'PEER_UNREACHABLE') && this.#components.clock.now() < (this.#awaited.get(peer) ?? 0)
  }

  #countFailure(peer: PeerId, error: unknown, gained: number): void {
    if (gained >= PROGRESS_BYTES) {
      this.#attempts.delete(peer)
      this.#awaited.set(peer, this.#components.clock.now() + OUTAGE_MS)
    }
    const isFinal = error instanceof MurmurError && FINAL.has(error.code)
    this.#attempts.set(peer, isFinal ? MAX_ATTEMPTS : (this.#attempts.get(peer) ?? 0) + 1)
    if (isVersionConflict(error)) this.versionConflict = error
    this.failures.push({ peer, reason: messageOf(error) })
  }

  #waitFor(peer: PeerId): boolean {
    const passes = (this.#starting.get(peer) ?? 0) + 1
    this.#starting.set(peer, passes)
    return passes <= STARTING_PASSES
  }
}

/** Whether the peer speaks no version of the protocol at all, which in a peer of this run means "not yet". */
function isStarting(error: unknown): boolean {
  return isErrorCode(error, 'PROTOCOL_MISMATCH') && (error.details.spoken as readonly string[]).length === 0
}

/** The error codes that are faults of a peer, not of the connection to it. Such a peer is not asked again. */
const FINAL: ReadonlySet<string> = new Set(['RUN_MISMATCH', 'PROTOCOL_MISMATCH', 'MESSAGE_INVALID', 'VALUES_INVALID'])
