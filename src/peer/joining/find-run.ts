import { systemClock } from '../../core/clock.ts'
import { withDeadline } from '../../core/deadline.ts'
import { isErrorCode, MurmurError } from '../../core/errors.ts'
import { statusTopic } from '../../network/membership/membership.ts'
import { isVersionConflict } from '../../network/protocol-mismatch.ts'
import { relaysOf } from '../../network/reach.ts'
import type { PeerId, Transport } from '../../network/transport.ts'
import type { RunSpecification } from '../specification/schema.ts'
import type { Invitation } from './invitation.ts'
import { fetchRun } from './run-protocol.ts'

/** Seconds to reach the inviting peer and to find one that knows the run. */
const INVITATION_DEADLINE_S = 20

/** Milliseconds until the peers that a bootstrap node introduced are asked again. */
const SEARCH_PAUSE_MS = 500

/**
 * Asks the inviting peer for its run. It may be a bootstrap node, which has none: then asks the peers that it introduces.
 * @param others addresses that introduce peers too, where the inviting one is gone
 * @throws MurmurError `INVITATION_MALFORMED`, `NOT_ADMITTED`, `PEER_UNREACHABLE`, `RUN_MISMATCH`, `PROTOCOL_MISMATCH`
 */
export async function findRun(
  transport: Transport,
  invitation: Invitation,
  signal: AbortSignal,
  others: readonly string[] = [],
): Promise<FoundRun> {
  const { address, run } = invitation
  const search = new RunSearch(transport, invitation, others)
  try {
    return await withDeadline(
      systemClock,
      INVITATION_DEADLINE_S * 1000,
      `Finding the run of ${address}`,
      signal,
      deadline => search.run(deadline),
    )
  } catch (error) {
    signal.throwIfAborted()
    const { refusal } = search
    if (!isErrorCode(error, 'TIMED_OUT') || !refusal) throw error
    if (refusal.code === 'NOT_ADMITTED' || isVersionConflict(refusal)) throw refusal
    throw new MurmurError({
      code: 'PEER_UNREACHABLE',
      message: `Found no peer of run ${run} at ${address}, or through it, in ${INVITATION_DEADLINE_S} seconds: ${refusal.message}`,
      details: { address, run },
      cause: refusal,
    })
  }
}

class RunSearch {
  readonly #transport: Transport
  readonly #invitation: Invitation
  readonly #others: readonly string[]
  /** Why no peer named its run so far: a bootstrap node has none, and others may not admit this peer. */
  refusal: MurmurError | undefined

  constructor(transport: Transport, invitation: Invitation, others: readonly string[]) {
    this.#transport = transport
    this.#invitation = invitation
    this.#others = others
  }

  async run(signal: AbortSignal): Promise<FoundRun> {
    const { run } = this.#invitation
    const first = await this.#dialAny(signal)
    // Subscribers of a run's topic are introduced to each other. Its messages are not needed yet.
    if (run) await this.#transport.subscribe(statusTopic(run), () => 'ignore')
    for (;;) {
      const found = (await this.#askFirst(first, signal)) ?? (await this.#askIntroduced(first, signal))
      if (found) return found
      await systemClock.sleep(SEARCH_PAUSE_MS, signal)
    }
  }

  /** The inviting peer, or else another that may know the run. */
  async #dialAny(signal: AbortSignal): Promise<PeerId> {
    const { address, run } = this.#invitation
    let failure: unknown
    for (const each of [address, ...(run === undefined ? [] : [...relaysOf(address), ...this.#others])]) {
      try {
        return await this.#transport.dial(each, signal)
      } catch (error) {
        if (!isGone(error)) throw error
        failure ??= error
      }
    }
    throw failure
  }

  async #askFirst(first: PeerId, signal: AbortSignal): Promise<FoundRun | undefined> {
    try {
      return await this.#ask(first, signal)
    } catch (error) {
      if (isVersionConflict(error)) throw error
      const isWithoutRun = isErrorCode(error, 'PROTOCOL_MISMATCH')
      if (!isWithoutRun && !isGone(error)) throw error
      if (!this.#invitation.run) throw isWithoutRun ? withHint(error, this.#invitation.address) : error
      if (!isVersionConflict(this.refusal)) this.refusal = error
      return undefined
    }
  }

  async #askIntroduced(first: PeerId, signal: AbortSignal): Promise<FoundRun | undefined> {
    for (const peer of this.#transport.connected()) {
      const found = peer === first ? undefined : await this.#askNext(peer, signal)
      if (found) return found
    }
    return undefined
  }

  /** One that fails is no obstacle: the next one may know. */
  async #askNext(peer: PeerId, signal: AbortSignal): Promise<FoundRun | undefined> {
    try {
      return await this.#ask(peer, signal)
    } catch (error) {
      if (isErrorCode(error, 'NOT_ADMITTED') || isVersionConflict(error)) this.refusal = error as MurmurError
      return undefined
    }
  }

  async #ask(peer: PeerId, signal: AbortSignal): Promise<FoundRun> {
    const components = { transport: this.#transport, clock: systemClock }
    return { introducer: peer, specification: await fetchRun(components, peer, this.#invitation.run, signal) }
  }
}

/** Another peer may still know the run. */
function isGone(error: unknown): error is MurmurError {
  return isErrorCode(error, 'PEER_UNREACHABLE') || isErrorCode(error, 'CHANNEL_BROKEN')
}

/** A bootstrap node's bare address is the likely cause of a peer without a run. */
function withHint(error: MurmurError, address: string): MurmurError {
  return new MurmurError({
    code: error.code,
    message: `${error.message}; if ${address} is a bootstrap node, append #<run id> to the address`,
    details: error.details,
    cause: error,
  })
}

export interface FoundRun {
  introducer: PeerId
  specification: RunSpecification
}
