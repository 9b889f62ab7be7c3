import { rawBytes } from '../../core/bytes/raw-bytes.ts'
import { sha256Of } from '../../core/bytes/sha256.ts'
import { discard } from '../../core/debug-log.ts'
import { messageOf } from '../../core/errors.ts'
import { updatesIn } from '../../core/events/log-counts.ts'
import { warn } from '../../core/events/telemetry.ts'
import { SLOWEST_LINK } from '../../core/mesh/slowest-link.ts'
import { settledDeadline } from '../../core/time/deadline.ts'
import { copyLong, hashLong, type LongVector, readRange, release, writeRange } from '../../core/vectors/long-vector.ts'
import { scratchOf } from '../../core/vectors/parameters.ts'
import { addScaled, allFinite, sumOfSquares } from '../../core/vectors/vector.ts'
import { type Channel, type PeerId, receiveBytes } from '../../network/transport.ts'
import { ExchangeRefused, failureOf } from '../failure.ts'
import { branchesOf, type Gaps, type Survey } from './gaps.ts'
import type { SparseState } from './inbox.ts'
import { ask, type Holdings, SILENCE_MS, SPARSE_PROTOCOL, sendBytes, TAKEN, whileMoving } from './protocol.ts'
import { inTurns, type Span } from './ranges.ts'
import type { SparseComponents } from './shared-sum.ts'

/** The milliseconds between two polls of the sites that are not ready. The pause grows from `first` to `most`. */
const ASKING_MS = { first: 100, most: 2000 }

/** The number of fills or repairs in a row that may bring nothing, before a site goes on without them. */
const ATTEMPTS = 6

/** The length of a digest in hexadecimal characters, each of which travels as one byte. */
const DIGEST_BYTES = 16

/** The largest distance, as a share of this model's norm, at which a minority's model is still adopted. */
const FURTHEST = 0.5

/**
 * The factor by which a repair may be slower than `SLOWEST_LINK`. A site that has trained along by merged updates may
 * have a link far slower than any on which dense averaging works.
 */
const SLOWER_REPAIR = 16

interface AgreementComponents extends SparseComponents, SparseState {
  gaps: Gaps
  holdings(): Holdings
  /** Resolves when nothing else changes the shared values. */
  idle(): Promise<void>
}

/**
 * Brings all sites to one model at the end of a run with `sparse` averaging. Sites stop taking new updates, fetch those
 * that any of them holds, and vote with a digest of their model. Digests differ after a fork, after merged updates, or where a sum has
 * grown too large for float32 to add exactly. The minority then *repairs* its model: it fetches the pieces that differ.
 */
export class Agreement {
  /**
   * This site's holdings and digest, set once its model is complete. The vote stays the same after a repair, so that
   * all sites count the same votes.
   */
  vote: Holdings | undefined
  /** The sites that voted for the model with which this one ends. */
  holders: readonly PeerId[] = []
  readonly #c: AgreementComponents
  /** The spans of the model that a repair compares and sends one by one. Untrained ones are batch statistics. */
  readonly #pieces: (Span & { isTrained: boolean })[]
  /** The digests of all pieces, which only a repair needs. */
  #digests: Promise<string> | undefined
  /** The numbers of other sites' repairs that this site is answering, and has answered. */
  readonly #repairs = { open: 0, served: 0 }

  constructor(components: AgreementComponents) {
    this.#c = components
    this.#pieces = components.ranges.flatMap(({ offset, chunks, statistics }) =>
      [...chunks, ...statistics].map(({ start, end }, i) => ({
        start: offset + start,
        end: offset + end,
        isTrained: i < chunks.length,
      })),
    )
  }

  /** Arrives at one model with these sites, and returns those that took part: see `SharedModel.agree`. */
  async agree(sites: () => readonly PeerId[], waitMs: number, signal: AbortSignal): Promise<PeerId[]> {
    const { sum, ranges, clock, transport } = this.#c
    // Votes are awaited for longer than another site can take to cast its own, whoever holds it up.
    const votingEnd = clock.now() + 2 * waitMs + SILENCE_MS
    const closed = await this.#awaitAll(sites, ({ isClosed }) => isClosed, clock.now() + waitMs, signal)
    const takesWholeModel = sum.version.isInexact && closed.values().some(({ isInexact }) => !isInexact)
    // At the deadline the site votes with the updates that it has. A repair makes up for the rest.
    if (!takesWholeModel)
      await settledDeadline(clock, waitMs, 'the last updates', signal, inner => this.#complete(closed, inner)).catch(
        () => signal.throwIfAborted(),
      )
    await this.#c.idle()
    for (const range of ranges) await sum.fold(range)
    this.#digests = undefined
    const sha256 = await hashLong(sum.values, clock)
    this.#remember(sha256)
    this.vote = structuredClone({ ...this.#c.holdings(), digest: sha256.slice(0, DIGEST_BYTES) })
    const voters = (): PeerId[] => sites().filter(site => closed.has(site))
    const votes = await this.#awaitAll(voters, ({ digest }) => digest !== undefined, votingEnd, signal)
    const members = [...votes.set(transport.id, this.vote).keys()].sort()
    const inexact = ([site]: PeerId[]): number => Number(votes.get(site!)!.isInexact ?? false)
    const candidates = branchesOf(votes).flatMap(branch =>
      [...Map.groupBy(branch, site => votes.get(site)!.digest).values()].sort(
        (a, b) =>
          inexact(a) - inexact(b) || b.length - a.length || updatesIn(votes.get(b[0]!)!) - updatesIn(votes.get(a[0]!)!),
      ),
    )
    // Computed at all sites at once, so that no repair waits for them.
    if (candidates.length > 1) await this.#ownDigests()
    // If a model cannot be had, as when its only holder has crashed, all turn to the next.
    for (const holders of candidates) {
      this.holders = holders
      if (votes.get(holders[0]!)!.digest === this.vote.digest || (await this.#adopt(holders, votes, signal))) break
    }
    if (this.holders[0] === transport.id && candidates.slice(1).some(inexact)) await this.#awaitRepairs(signal)
    return members
  }

  /** Stays while sites with slow links fetch the model, which may take longer than any site waits for a result. */
  async #awaitRepairs(signal: AbortSignal): Promise<void> {
    const { clock, sum } = this.#c
    const began = clock.now()
    const isAwaited = (): boolean =>
      this.#repairs.open > 0 || (this.#repairs.served === 0 && clock.now() < began + SILENCE_MS)
    while (isAwaited() && clock.now() < began + SILENCE_MS + (SLOWER_REPAIR * sum.values.byteLength) / SLOWEST_LINK)
      await clock.sleep(ASKING_MS.most, signal)
  }

  /** Answers a site that repairs its model: compares its digests with this site's, and sends the pieces that differ. */
  async answerRepair(channel: Channel, signal: AbortSignal): Promise<void> {
    if (!this.vote) throw new ExchangeRefused('busy')
    this.#repairs.open++
    await this.#sendPieces(channel, signal).finally(() => this.#repairs.open--)
    this.#repairs.served++
  }

  async #sendPieces(channel: Channel, signal: AbortSignal): Promise<void> {
    const own = await this.#ownDigests()
    const send = async (inner: AbortSignal): Promise<void> => {
      const theirs = new TextDecoder().decode(await receiveBytes(channel, own.length, inner))
      const differ = Uint8Array.from(this.#pieces, (_, i) => Number(nth(theirs, i) !== nth(own, i)))
      await sendBytes(channel, differ, inner)
      const sent = this.#pieces.filter((_, i) => differ[i])
      // A repair is no exchange of updates, so the audit needs an event of its own.
      const bytes = sent.reduce((sum, { start, end }) => sum + 4 * (end - start), 0)
      const recipient = { partner: channel.peer, address: channel.address, protocol: SPARSE_PROTOCOL.name }
      if (bytes > 0) this.#c.telemetry.record({ type: 'transfer', ...recipient, content: 'parameters', bytes })
      for (const { start, end } of sent)
        await sendBytes(channel, rawBytes(this.#c.sum.values.subarray(start, end)), inner)
      // The pieces may still lie in buffers, and would be lost if this site left now.
      await receiveBytes(channel, 1, inner)
    }
    await whileMoving(this.#c, channel, signal, send, SLOWER_REPAIR * this.#c.sum.values.byteLength)
  }

  /**
   * Polls sites until each is ready or has gone silent, or until the time `end`.
   * @returns the holdings of the sites that were ready in time
   */
  async #awaitAll(
    sites: () => readonly PeerId[],
    isReady: (holdings: Holdings) => boolean,
    end: number,
    signal: AbortSignal,
  ): Promise<Survey> {
    const { clock, gaps } = this.#c
    const ready: Survey = new Map()
    const [began, heardAt] = [clock.now(), new Map<PeerId, number>()]
    const awaited = (): PeerId[] =>
      sites().filter(site => !ready.has(site) && clock.now() - (heardAt.get(site) ?? began) < SILENCE_MS)
    for (let ms = ASKING_MS.first; ; ms = Math.min(ASKING_MS.most, 1.5 * ms)) {
      const survey = await gaps.survey(awaited(), signal)
      for (const site of survey.keys()) heardAt.set(site, clock.now())
      for (const [site, holdings] of survey) if (isReady(holdings)) ready.set(site, holdings)
      if (awaited().length === 0 || clock.now() > end) return ready
      await clock.sleep(ms, signal)
    }
  }

  /** Fetches the updates that these sites hold and this one lacks, until `ATTEMPTS` tries in a row bring none. */
  async #complete(closed: Survey, signal: AbortSignal): Promise<void> {
    const { sum, gaps } = this.#c
    for (let failures = 0; failures < ATTEMPTS; ) {
      const before = updatesIn(sum.version)
      for (const [site, holdings] of closed) await gaps.fill(site, gaps.offered(holdings), signal)
      failures = updatesIn(sum.version) > before ? 0 : failures + 1
    }
  }

  /** Repairs this site's model from one of the holders. Returns false, after a warning, if that fails. */
  async #adopt(holders: readonly PeerId[], votes: Survey, signal: AbortSignal): Promise<boolean> {
    for (let attempt = 0; ; attempt++) {
      const holder = holders[attempt % holders.length]!
      try {
        await this.#repair(holder, votes.get(holder)!, 2 * holders.length > votes.size, signal)
        return true
      } catch (error) {
        signal.throwIfAborted()
        if (attempt < ATTEMPTS && failureOf(error) !== 'too-far') continue
        warn(
          this.#c.telemetry,
          'final-mean-failed',
          `Peer ${holder} ends with another model, which this site could not take: ${messageOf(error)}`,
        )
        return false
      }
    }
  }

  /**
   * Fetches the pieces in which a leader's model differs, and adopts them. After a fork all pieces differ, so they wait
   * in `staged` until they are checked.
   */
  async #repair(leader: PeerId, wanted: Holdings, isMajority: boolean, signal: AbortSignal): Promise<void> {
    const { sum, run, clock, parameters } = this.#c
    const bulkBytes = sum.version.isInexact ? SLOWER_REPAIR * sum.values.byteLength : 0
    const staged = scratchOf(parameters, sum.values.length)
    try {
      await copyLong(staged, sum.values)
      const { differ, distance } = await ask(this.#c, leader, { type: 'repair', run }, signal, channel =>
        whileMoving(this.#c, channel, signal, inner => this.#fetchPieces(channel, staged, inner), bulkBytes),
      )
      let size = 0
      await inTurns(clock, this.#pieces, ({ start, end, isTrained }) => {
        if (isTrained) size += sumOfSquares(sum.values.subarray(start, end))
      })
      const sha256 = await hashLong(staged, clock)
      if (sha256.slice(0, DIGEST_BYTES) !== wanted.digest) throw new Error('the pieces do not match their digest')
      if (!isMajority && distance > FURTHEST ** 2 * size) throw new ExchangeRefused('too-far')
      sum.hashes.delete(sum.version)
      for (const { start, end } of this.#pieces.filter((_, i) => differ[i]))
        await readRange(staged, start, sum.values.subarray(start, end))
      sum.version = {
        base: wanted.base,
        counts: wanted.counts,
        retired: wanted.retired,
        ...(wanted.isInexact && { isInexact: true }),
      }
      this.#remember(sha256)
    } finally {
      release(staged)
    }
  }

  /**
   * Receives the differing pieces into `into`.
   * @returns which pieces differ, and their squared distance from this site's
   */
  async #fetchPieces(
    channel: Channel,
    into: LongVector,
    signal: AbortSignal,
  ): Promise<{ differ: Uint8Array; distance: number }> {
    await sendBytes(channel, new TextEncoder().encode(await this.#ownDigests()), signal)
    const differ = await receiveBytes(channel, this.#pieces.length, signal)
    const fetched = { differ, distance: 0 }
    for (const [i, { start, end, isTrained }] of this.#pieces.entries()) {
      if (!differ[i]) continue
      const theirs = new Float32Array((await receiveBytes(channel, 4 * (end - start), signal)).buffer)
      if (!allFinite(theirs)) throw new ExchangeRefused('not-finite')
      await writeRange(into, start, theirs)
      addScaled(theirs, this.#c.sum.values.subarray(start, end), -1)
      if (isTrained) fetched.distance += sumOfSquares(theirs)
    }
    // The pieces have arrived, even if their sender has gone and cannot hear of it.
    await sendBytes(channel, Uint8Array.of(TAKEN), signal).catch(discard('confirming a repair'))
    return fetched
  }

  /** Stores the model's hash, so that the result and the last checkpoint name the model by the same one. */
  #remember(sha256: string): void {
    const { hashes, version, values, pending } = this.#c.sum
    if (pending.flat().length === 0) hashes.set(version, [{ offset: 0, length: values.length, sha256 }])
  }

  #ownDigests(): Promise<string> {
    this.#digests ??= this.#digestPieces()
    return this.#digests
  }

  async #digestPieces(): Promise<string> {
    const digests: string[] = []
    await inTurns(this.#c.clock, this.#pieces, ({ start, end }) => {
      digests.push(digestOf(rawBytes(this.#c.sum.values.subarray(start, end))))
    })
    return digests.join('')
  }
}

const digestOf = (data: Uint8Array): string => sha256Of(data).slice(0, DIGEST_BYTES)

const nth = (digests: string, i: number): string => digests.slice(i * DIGEST_BYTES, (i + 1) * DIGEST_BYTES)
