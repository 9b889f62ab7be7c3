import { isErrorCode } from '../../core/errors.ts'
import { type Telemetry, warn } from '../../core/events/telemetry.ts'
import { remember } from '../../core/math/remember.ts'
import { findProtocol, findTopic } from '../../core/mesh/protocols.ts'
import type { Clock } from '../../core/time/clock.ts'
import { deriveTransport } from '../../network/derived-transport.ts'
import { decodeStatus, STATUS_TOPIC, STATUS_VERSION } from '../../network/membership/status.ts'
import { parseJson } from '../../network/messages.ts'
import { isVersionConflict, protocolMismatch } from '../../network/protocol-mismatch.ts'
import type { PeerId, Transport } from '../../network/transport.ts'
import { STATE_PROTOCOL } from '../transfer/state-protocol.ts'

const isEssential = (protocol: string): boolean => findProtocol(protocol)?.isEssential === true

/**
 * A peer also gives up once conflicts have lasted this long and over this many attempts, because in a ring, a star or a
 * large swarm it never tries every member.
 */
const PATIENCE = { ms: 60_000, attempts: 8 }

const MOST_REMEMBERED = 256

interface VersionWatchComponents {
  transport: Transport
  clock: Pick<Clock, 'now'>
  telemetry: Telemetry
  /** Returns the live peers that have the swarm's parameters. */
  members(): readonly PeerId[]
}

interface VersionWatchInit {
  introducer?: PeerId | undefined
  /** Whether the user pointed this peer at an existing swarm. */
  joins?: boolean | undefined
}

/**
 * Stops a newcomer whose protocol versions the swarm does not speak. Any peer can claim any version, so later arrivals never
 * decide this, and a peer that has once trained with another only warns.
 */
export class VersionWatch {
  /** The given transport, wrapped so that conflicts are seen. The peer must use this one. */
  readonly transport: Transport
  readonly #c: VersionWatchComponents
  readonly #init: VersionWatchInit
  readonly #incompatible = new AbortController()
  readonly #conflicting = new Map<PeerId, true>()
  /** The peers that were there when this one arrived. */
  #earlier: readonly PeerId[] = []
  /** The conflicts seen during the join. They are judged once `#earlier` is known. */
  #whileJoining: Map<PeerId, unknown> | undefined = new Map()
  #isEstablished = false
  #hearsIntroducer = false
  #hasWarned = false
  #attempts = 0
  #firstAt = 0
  #stateConflict: unknown

  constructor(components: VersionWatchComponents, init: VersionWatchInit) {
    this.#c = components
    this.#init = init
    const { transport } = components
    this.transport = deriveTransport(transport, {
      open: (peer, protocol, signal, expectedBytes) => {
        const opening = transport.open(peer, protocol, signal, expectedBytes)
        opening.then(
          () => this.#onStream(protocol),
          (error: unknown) => this.#onFailure(peer, protocol, error),
        )
        return opening
      },
      handle: (protocol, handler) =>
        transport.handle(protocol, (channel, signal) => {
          this.#onStream(protocol)
          return handler(channel, signal)
        }),
      subscribe: (topic, validate) =>
        transport.subscribe(topic, (peer, data) => {
          if (STATUS_TOPIC === findTopic(topic)) this.#onHeartbeat(peer, data)
          return validate(peer, data)
        }),
    })
  }

  /** Fires with a MurmurError `PROTOCOL_MISMATCH` that names both versions. */
  get incompatible(): AbortSignal {
    return this.#incompatible.signal
  }

  /** Awaits the peer's join, and notes who was there. @throws what it throws, or the version conflict behind that */
  async follow(joining: Promise<void>): Promise<void> {
    try {
      await joining
    } catch (error) {
      throw isErrorCode(error, 'STATE_UNAVAILABLE') ? (this.#stateConflict ?? error) : error
    }
    const { introducer } = this.#init
    this.#earlier = [...this.#c.members(), ...(introducer ? [introducer] : [])]
    const conflicts = [...(this.#whileJoining ?? [])]
    this.#whileJoining = undefined
    for (const [peer] of conflicts) remember(this.#conflicting, peer, true, MOST_REMEMBERED)
    for (const [peer, error] of conflicts) this.#onConflict(peer, error)
    this.incompatible.throwIfAborted()
  }

  #onStream(protocol: string): void {
    this.#isEstablished ||= isEssential(protocol)
  }

  #onFailure(peer: PeerId, protocol: string, error: unknown): void {
    if (!isVersionConflict(error)) return
    if (protocol === STATE_PROTOCOL.id) this.#stateConflict = error
    if (!isEssential(protocol)) return
    if (this.#whileJoining) remember(this.#whileJoining, peer, error, MOST_REMEMBERED)
    else this.#onConflict(peer, error)
  }

  #onHeartbeat(peer: PeerId, data: Uint8Array): void {
    const status = decodeStatus(data)
    const isIntroducer = peer === this.#init.introducer
    this.#hearsIntroducer ||= isIntroducer && typeof status !== 'string'
    if (status !== 'version') return
    const { version } = parseJson(data) as { version: number }
    const error = protocolMismatch(peer, `heartbeat/${STATUS_VERSION}`, [`heartbeat/${version}`])
    // Such a peer never becomes a member, so no stream would show the conflict, and both would train apart in silence.
    if (isIntroducer && !this.#hearsIntroducer) this.#onConflict(peer, error)
    else this.#warnOnce(error)
  }

  #warnOnce(error: unknown): void {
    if (!this.#hasWarned) warn(this.#c.telemetry, 'protocol-mismatch', error)
    this.#hasWarned = true
  }

  #onConflict(peer: PeerId, error: unknown): void {
    if (this.#attempts++ === 0) this.#firstAt = this.#c.clock.now()
    remember(this.#conflicting, peer, true, MOST_REMEMBERED)
    if (this.#earlier.includes(peer) && this.#isOutsider()) this.#incompatible.abort(error)
    else this.#warnOnce(error)
  }

  #isOutsider(): boolean {
    if (this.#isEstablished) return false
    // A founder that restarts does not stop because of a single peer with another version.
    if (!this.#init.introducer && !this.#init.joins && this.#conflicting.size < 2) return false
    if (this.#c.members().every(peer => this.#conflicting.has(peer))) return true
    return this.#attempts >= PATIENCE.attempts && this.#c.clock.now() - this.#firstAt >= PATIENCE.ms
  }
}
