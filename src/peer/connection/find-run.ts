import { isErrorCode, MurmurError, messageOf } from '../../core/errors.ts'
import { type Clock, systemClock } from '../../core/time/clock.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import { statusTopic } from '../../network/membership/membership.ts'
import { isVersionConflict } from '../../network/protocol-mismatch.ts'
import { relaysOf } from '../../network/reach.ts'
import type { PeerId, Transport } from '../../network/transport.ts'
import { addressesOf, type Invitation } from '../../run/access/invitation.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import type { TransferLink } from '../transfer/file-protocol.ts'
import { fetchRun } from './run-protocol.ts'

export interface FindRunInit {
  /** Addresses to try beside those of the invitation. */
  bootstrap?: readonly string[]
  /** The seconds for which to go on trying. @default 20 */
  waitTimeout?: number | undefined
  /** Called once, if the first address does not lead to the run at once. */
  onWaiting?: ((message: string) => void) | undefined
  clock?: Clock
}

const DEFAULT_WAIT_S = 20

/**
 * The time in which only the inviting peer is asked. It is preferred because it assigns experts, and its refusal is
 * final.
 */
const HEAD_START_MS = 3000

const RETRY_MS = { first: 250, last: 2000 }

/**
 * Gets the run of an invitation from the inviting peer, or else from any peer that the other addresses or multicast lead to.
 * @throws MurmurError `INVITATION_MALFORMED`, `NOT_ADMITTED`, `PEER_UNREACHABLE`, `RUN_MISMATCH`, `PROTOCOL_MISMATCH`
 */
export async function findRun(
  transport: Transport,
  invitation: Invitation,
  signal: AbortSignal,
  { bootstrap = [], waitTimeout = DEFAULT_WAIT_S, onWaiting = () => {}, clock = systemClock }: FindRunInit = {},
): Promise<FoundRun> {
  const over = new AbortController()
  const search = new RunSearch({ transport, clock }, invitation, over.signal)
  const notify = (): void => onWaiting(`Looking for a peer of the run, for up to ${waitTimeout} seconds`)
  try {
    return await withDeadline(clock, waitTimeout * 1000, 'finding the run', signal, () => search.run(bootstrap, notify))
  } catch (error) {
    signal.throwIfAborted()
    throw isErrorCode(error, 'TIMED_OUT') ? search.failure(waitTimeout) : error
  } finally {
    over.abort()
  }
}

class RunSearch {
  readonly #c: TransferLink
  readonly #invitation: Invitation
  readonly #signal: AbortSignal
  /** The peer that answered at each address. */
  readonly #reached = new Map<string, PeerId>()
  /** Why the first address has not led to the run. */
  #obstacle: string
  /** A refusal from a peer that may well be in the run. It explains a failure better than a timeout does. */
  #refusal: unknown

  constructor(components: TransferLink, invitation: Invitation, signal: AbortSignal) {
    this.#c = components
    this.#invitation = invitation
    this.#signal = signal
    this.#obstacle = `No answer from ${invitation.address}`
  }

  async run(bootstrap: readonly string[], onWaiting: () => void): Promise<FoundRun> {
    const { address, run } = this.#invitation
    if (run === undefined) {
      // Without a run id, only the invitation's own address is asked: any other peer might be in another run.
      return await this.#ask(await this.#dial(address)).catch((error: unknown) => {
        throw hasNoRun(error) ? withHint(error, address) : error
      })
    }
    // Subscribers of a run's topic are introduced to each other. Its messages are not needed yet.
    await this.#c.transport.subscribe(statusTopic(run), () => 'ignore')
    const first = this.#askInviter()
    const found = await Promise.race([first, this.#c.clock.sleep(HEAD_START_MS, this.#signal)])
    if (found) return found
    onWaiting()
    const others = new Set([...addressesOf(this.#invitation), ...bootstrap].flatMap(each => [each, ...relaysOf(each)]))
    others.delete(address)
    return await Promise.race([
      first.then(late => late ?? this.#retry(() => this.#askInviter())),
      ...Array.from(others, each => this.#retry(() => this.#askAt(each))),
      this.#askEveryNeighbour(),
    ])
  }

  failure(seconds: number): unknown {
    const { address, run } = this.#invitation
    const hint =
      'If the inviting peer has left, ask any member for its invitation or pass its address with --bootstrap; if the run starts later, raise --wait-timeout'
    const message = `Found no peer of the run in ${seconds} seconds. ${this.#obstacle}. ${hint}`
    return this.#refusal ?? new MurmurError({ code: 'PEER_UNREACHABLE', message, details: { address, run } })
  }

  async #retry(attempt: () => Promise<FoundRun | undefined>): Promise<FoundRun> {
    for (let ms = RETRY_MS.first; ; ms = Math.min(2 * ms, RETRY_MS.last)) {
      const found = await attempt()
      if (found) return found
      await this.#c.clock.sleep(ms, this.#signal)
    }
  }

  async #askInviter(): Promise<FoundRun | undefined> {
    const { address } = this.#invitation
    try {
      return await this.#ask(await this.#dial(address))
    } catch (error) {
      const isBootstrap = hasNoRun(error)
      if (!isBootstrap && !isGone(error)) throw error
      this.#obstacle = isBootstrap ? `${address} answers, but knows no peer of the run` : messageOf(error)
      return undefined
    }
  }

  async #askAt(address: string): Promise<FoundRun | undefined> {
    try {
      return await this.#ask(await this.#dial(address))
    } catch (error) {
      if (isRefusal(error)) this.#refusal = error
      return undefined
    }
  }

  /** Asks all connected peers again and again. They are asked concurrently, so that a silent one holds up no other. */
  #askEveryNeighbour(): Promise<FoundRun> {
    const { promise, resolve } = Promise.withResolvers<FoundRun>()
    const asking = new Set<PeerId>()
    const ask = async (peer: PeerId): Promise<void> => {
      asking.add(peer)
      await this.#ask(peer).then(resolve, (error: unknown) => {
        // Multicast also finds the peers of other runs, which refuse this ticket.
        const isStranger = this.#reached.size === 0 && isErrorCode(error, 'NOT_ADMITTED') && !knowsTicket(error)
        if (isRefusal(error) && !isStranger) this.#refusal = error
      })
      asking.delete(peer)
    }
    const rounds = this.#retry(async () => {
      const skipped = new Set([...asking, ...this.#reached.values()])
      for (const peer of this.#c.transport.connected()) if (!skipped.has(peer)) void ask(peer)
      return undefined
    })
    return Promise.race([promise, rounds])
  }

  async #dial(address: string): Promise<PeerId> {
    const { transport } = this.#c
    const known = this.#reached.get(address)
    const peer = known && transport.connected().includes(known) ? known : await transport.dial(address, this.#signal)
    this.#reached.set(address, peer)
    return peer
  }

  async #ask(peer: PeerId): Promise<FoundRun> {
    return { introducer: peer, specification: await fetchRun(this.#c, peer, this.#invitation.run, this.#signal) }
  }
}

const isGone = (error: unknown): boolean =>
  (['PEER_UNREACHABLE', 'CHANNEL_BROKEN', 'TIMED_OUT'] as const).some(code => isErrorCode(error, code))

const isRefusal = (error: unknown): boolean => isErrorCode(error, 'NOT_ADMITTED') || isVersionConflict(error)

const knowsTicket = ({ details: { reason } }: MurmurError): boolean =>
  reason === 'expired' || reason === 'revoked' || reason === 'closed'

/** Whether an error says that the peer serves no run: it is a bootstrap node, or still starting. */
const hasNoRun = (error: unknown): error is MurmurError =>
  isErrorCode(error, 'PROTOCOL_MISMATCH') && !isVersionConflict(error)

/** Adds a hint to the error of a peer without a run, whose likely cause is a bootstrap node's bare address. */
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
