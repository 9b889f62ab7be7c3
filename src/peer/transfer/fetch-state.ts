import { MurmurError } from '../../core/errors.ts'
import type { LogCounts } from '../../core/events/log-counts.ts'
import type { ParameterLayout, Shard } from '../../core/model/layout.ts'
import type { LongVector, RangeHash } from '../../core/vectors/long-vector.ts'
import type { Channel, PeerId } from '../../network/transport.ts'
import type { OnProgress } from './fetch-progress.ts'
import { Mirrors } from './mirrors.ts'
import { offerOf, ShardReceiver } from './shard-receiver.ts'
import { type SourceFailure, Sources, type SourcesComponents, type Wanted } from './sources.ts'
import { type Manifest, STATE_PROTOCOL } from './state-protocol.ts'
import { describeShards } from './state-snapshot.ts'

export interface FetchStateComponents extends SourcesComponents {
  /** The model's layout, whose `shards` are those to fetch. */
  layout: ParameterLayout
  run: string
  /** Returns whether the caller can do without a shard. @default none is optional */
  optional?(shard: string): boolean
  onProgress?: OnProgress
  /** Whether the vector holds values already. Blocks that are the source's to the bit then do not travel. @default false */
  holdsValues?: boolean
  /** Peers that probably have the same values as the first candidate, and send some at the same time. @default none */
  mirrors?: readonly PeerId[]
  /** A map that is filled with the hash of each shard. */
  hashes?: Map<Shard, string>
  /** Called with the hashes that a source has announced, before it sends the values. */
  onOffer?(hashes: ReadonlyMap<Shard, string | undefined>, source: PeerId): void
}

export interface FetchedState {
  /** The local steps of the most advanced source. `tokens` is likewise the highest that a source reports. */
  step: number
  tokens: number
  /** Tokens that each peer has trained on, as the sources have counted them. */
  counts: Readonly<Record<PeerId, number>>
  /** The version of the values, where the sites share one model. */
  version?: LogCounts | undefined
  /** The checksum of the values under all-reduce: see `Manifest`. */
  checksum?: Manifest['checksum']
  /** Each shard's hash, as this peer has computed it. */
  hashes?: readonly RangeHash[]
  /** Peers by whose manifest at least one shard was taken. */
  sources: PeerId[]
  /** Optional shards that no peer sent. */
  missing: string[]
  /** Attempts that failed, in order. */
  failures: readonly SourceFailure[]
}

/**
 * Fills `into` with shards of the swarm, each verified by its hash. A broken transfer resumes where it stopped. When a source dies,
 * the verified shards stay and the rest comes from the next source.
 * Waits for busy peers as long as the signal lets it, and a minute for those that are
 * still starting.
 * @param into the whole vector; only the layout's shards are written. After a failure they hold anything
 * @throws MurmurError `STATE_UNAVAILABLE` when there is no peer left to ask; the signal's reason
 */
export async function fetchState(
  components: FetchStateComponents,
  into: LongVector,
  signal: AbortSignal,
): Promise<FetchedState> {
  return await new StateFetch(components, into).run(signal)
}

class StateFetch implements Wanted {
  readonly protocol = STATE_PROTOCOL.id
  readonly sticky = true
  readonly #components: FetchStateComponents
  readonly #into: LongVector
  readonly #missing: Set<Shard>
  /** The hashes of the shards that are whole in the vector. */
  readonly #hashes: Map<Shard, string>
  readonly #sources: Sources
  readonly #state: FetchedState
  readonly #total: number
  readonly #receiver: ShardReceiver
  #mirrors: Mirrors | undefined
  /** The hashes of the latest manifest. */
  #offered = new Map<Shard, string | undefined>()

  constructor(components: FetchStateComponents, into: LongVector) {
    this.#components = components
    this.#into = into
    this.#hashes = components.hashes ?? new Map()
    this.#receiver = new ShardReceiver({ ...components, into, hashes: this.#hashes, onBytes: () => this.#report() })
    this.#missing = new Set(components.layout.shards)
    this.#total = this.missing()
    this.#sources = new Sources(components, this)
    const { failures } = this.#sources
    this.#state = { step: 0, tokens: 0, counts: {}, sources: [], missing: [], failures }
  }

  async run(signal: AbortSignal): Promise<FetchedState> {
    const { optional = () => false, holdsValues, layout, clock } = this.#components
    const held = holdsValues ? await describeShards({ values: this.#into, layout, clock }) : undefined
    for (const [i, { sha256 }] of held?.entries() ?? []) this.#hashes.set(layout.shards[i]!, sha256)
    const mirrors = new Mirrors(
      {
        ...this.#components,
        into: this.#into,
        hashes: this.#hashes,
        onBytes() {},
        wanted: shard => this.#offered.get(shard),
      },
      this.#components.mirrors ?? [],
    )
    this.#mirrors = mirrors
    if (await this.#sources.takeAll(signal).finally(() => mirrors.stop())) return this.#state
    const missing = Array.from(this.#missing, ({ name }) => name)
    if (missing.every(name => optional(name))) return { ...this.#state, missing }
    throw this.#unavailable()
  }

  missing(): number {
    return (
      4 * this.#missing.values().reduce((sum, { length }) => sum + length, 0) - (this.#receiver.partial?.bytes ?? 0)
    )
  }

  /** Takes every missing shard that one peer hosts; nothing if it is busy. */
  async takeFrom(channel: Channel, signal: AbortSignal): Promise<'taken' | 'busy'> {
    const { shards } = this.#components.layout
    const manifest = await this.#receiver.ask(channel, this.#isVersioned ? shards : this.#missing, signal)
    if (manifest === 'busy') return 'busy'
    // A peer without the missing expert has only another version of the trunk to offer.
    if (this.#isVersioned && !this.#missing.values().some(shard => offerOf(manifest, shard))) return 'taken'
    this.#offered = new Map(shards.map(shard => [shard, offerOf(manifest, shard)?.sha256]))
    this.#components.onOffer?.(this.#offered, channel.peer)
    this.#follow(manifest)
    for (const shard of this.#missing) {
      if (!this.#offered.get(shard)) continue
      await this.#mirrors?.reserve(shard)
      await this.#receiver.take(channel, shard, manifest, signal)
      this.#missing.delete(shard)
      if (!this.#state.sources.includes(channel.peer)) this.#state.sources.push(channel.peer)
      this.#state.step = Math.max(this.#state.step, manifest.step)
      this.#state.tokens = Math.max(this.#state.tokens, manifest.tokens)
      this.#state.counts = { ...this.#state.counts, ...manifest.counts }
    }
    return 'taken'
  }

  get #isVersioned(): boolean {
    return this.#state.version !== undefined || typeof this.#state.checksum === 'number'
  }

  /**
   * Notes a manifest's version, and marks the shards that differ from it as missing again: shards from two versions of
   * a common model do not add up to any version of it.
   */
  #follow({ version, checksum, shards }: Manifest): void {
    const wasVersioned = this.#isVersioned
    if (version || this.#state.version) this.#state.version = version
    if (checksum !== this.#state.checksum) this.#state.checksum = checksum
    if (!wasVersioned && !this.#isVersioned) return
    for (const shard of this.#components.layout.shards) {
      const offered = shards.find(({ name }) => name === shard.name)?.sha256
      // An expert that this source does not host belongs to no version of the trunk.
      if (offered ? offered !== this.#hashes.get(shard) : !this.#components.optional?.(shard.name))
        this.#missing.add(shard)
    }
  }

  #report(): void {
    const isHeld = (shard: Shard): boolean =>
      this.#hashes.has(shard) && this.#hashes.get(shard) === this.#offered.get(shard)
    const held = this.#missing.values().reduce((sum, shard) => sum + (isHeld(shard) ? 4 * shard.length : 0), 0)
    this.#components.onProgress?.(this.#total - this.missing() + held, this.#total)
  }

  #unavailable(): MurmurError {
    const { failures } = this.#state
    const reasons = failures.map(({ reason }) => reason).join('; ') || 'no live peers'
    return new MurmurError({
      code: 'STATE_UNAVAILABLE',
      message: `No peer could send its parameters: ${reasons}`,
      details: { failures: failures.slice(-16), missing: this.#missing.size },
    })
  }
}
