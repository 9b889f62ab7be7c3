import { settledDeadline, withDeadline } from '../../core/deadline.ts'
import { MurmurError } from '../../core/errors.ts'
import type { ParameterLayout, Shard } from '../../core/layout.ts'
import type { ModelVersion } from '../../core/model-version.ts'
import { progressClock } from '../../core/progress-clock.ts'
import { startSha256 } from '../../core/sha256.ts'
import type { Decoder } from '../../exchange/compression/codec.ts'
import { float32 } from '../../exchange/compression/float32.ts'
import { type Channel, type PeerId, receiveChunks } from '../../network/transport.ts'
import type { OnProgress } from './fetch-progress.ts'
import { type SourceFailure, Sources, type SourcesComponents, type Wanted } from './sources.ts'
import { ANSWER_TIMEOUT, type Manifest, STATE_PROTOCOL, shardDigest, stateMessages } from './state-protocol.ts'
import { describeShards } from './state-snapshot.ts'

export interface FetchStateComponents extends SourcesComponents {
  /** Its `shards` are those to fetch. */
  layout: ParameterLayout
  run: string
  /** Shards that the caller can do without. @default none */
  optional?(shard: string): boolean
  onProgress?: OnProgress
  /** Whether the vector holds values already. Shards that are the source's to the bit then do not travel. @default false */
  holdsValues?: boolean
}

export interface FetchedState {
  /** Local steps and tokens of the most advanced source. */
  step: number
  tokens: number
  /** Tokens that each peer has trained on, as the sources have counted them. */
  counts: Readonly<Record<PeerId, number>>
  /** Of a model that the sites share. */
  version?: ModelVersion | undefined
  /** Peers that sent at least one shard. */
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
  into: Float32Array,
  signal: AbortSignal,
): Promise<FetchedState> {
  return await new StateFetch(components, into).run(signal)
}

/** The shard that is being received, or was when its stream broke. */
interface PartialShard {
  shard: Shard
  peer: PeerId
  snapshot: number | undefined
  sha256: string
  bytes: number
  decoder: Decoder
  hash: ReturnType<typeof startSha256>
}

class StateFetch implements Wanted {
  readonly protocol = STATE_PROTOCOL
  readonly sticky = true
  readonly #components: FetchStateComponents
  readonly #into: Float32Array
  readonly #missing: Set<Shard>
  /** Of the shards that are whole in the vector. */
  readonly #hashes = new Map<Shard, string>()
  readonly #sources: Sources
  readonly #state: FetchedState
  readonly #total: number
  #partial: PartialShard | undefined

  constructor(components: FetchStateComponents, into: Float32Array) {
    this.#components = components
    this.#into = into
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
    if (await this.#sources.takeAll(signal)) return this.#state
    const missing = Array.from(this.#missing, ({ name }) => name)
    if (missing.every(name => optional(name))) return { ...this.#state, missing }
    throw this.#unavailable()
  }

  missing(): number {
    return 4 * this.#missing.values().reduce((sum, { length }) => sum + length, 0) - (this.#partial?.bytes ?? 0)
  }

  /** Takes every missing shard that one peer hosts; nothing if it is busy. */
  async takeFrom(channel: Channel, signal: AbortSignal): Promise<'taken' | 'busy'> {
    const { clock } = this.#components
    const manifest = await withDeadline(clock, ANSWER_TIMEOUT, `asking ${channel.peer}`, signal, inner =>
      this.#ask(channel, inner),
    )
    if (manifest === 'busy') return 'busy'
    this.#follow(manifest)
    const progress = progressClock(clock, () => channel.bytesReceived)
    for (const shard of this.#missing) {
      const offered = manifest.shards.find(({ name }) => name === shard.name)
      if (!offered) continue
      await settledDeadline(progress, ANSWER_TIMEOUT, `${shard.name} of ${channel.peer}`, signal, inner =>
        this.#takeShard(channel, this.#partialFor(channel.peer, shard, offered, manifest), inner),
      )
      this.#missing.delete(shard)
      this.#hashes.set(shard, offered.sha256)
      if (!this.#state.sources.includes(channel.peer)) this.#state.sources.push(channel.peer)
      this.#state.step = Math.max(this.#state.step, manifest.step)
      this.#state.tokens = Math.max(this.#state.tokens, manifest.tokens)
      this.#state.counts = { ...this.#state.counts, ...manifest.counts }
    }
    return 'taken'
  }

  /** Shards of two versions of a shared model are no version of it, so those that differ are fetched again. */
  #follow({ version, shards }: Manifest): void {
    const before = this.#state.version
    if (!before && !version) return
    this.#state.version = version
    for (const shard of this.#components.layout.shards)
      if (shards.find(({ name }) => name === shard.name)?.sha256 !== this.#hashes.get(shard)) this.#missing.add(shard)
  }

  async #ask(channel: Channel, signal: AbortSignal): Promise<Manifest | 'busy'> {
    const { run, layout } = this.#components
    const asked = this.#state.version ? layout.shards : this.#missing
    const shards = Array.from(asked, shard => ({ name: shard.name, layout: shardDigest(layout, shard) }))
    const snapshot = this.#partial?.peer === channel.peer ? this.#partial.snapshot : undefined
    await stateMessages.send(channel, { type: 'ask', run, snapshot, shards }, signal)
    const answer = await stateMessages.receive(channel, ['manifest', 'refused'], signal)
    if (answer.type === 'manifest') return answer
    if (answer.reason === 'busy') return 'busy'
    throw new MurmurError({
      code: answer.reason === 'mismatch' ? 'RUN_MISMATCH' : 'VALUES_INVALID',
      message: `peer ${channel.peer} refused: ${answer.reason}`,
    })
  }

  /** What has arrived of the shard if the same peer still offers the same values, and else a fresh start. */
  #partialFor(
    peer: PeerId,
    shard: Shard,
    { length, sha256 }: Manifest['shards'][number],
    { snapshot }: Manifest,
  ): PartialShard {
    if (length !== shard.length) throw invalid(peer, `${shard.length} values of ${shard.name}, got ${length}`)
    const last = this.#partial
    if (snapshot !== undefined && last?.shard === shard && last.peer === peer && last.sha256 === sha256)
      return { ...last, snapshot }
    const decoder = float32.decoder(this.#into.subarray(shard.offset, shard.offset + length))
    return { shard, peer, snapshot, sha256, bytes: 0, decoder, hash: startSha256() }
  }

  async #takeShard(channel: Channel, partial: PartialShard, signal: AbortSignal): Promise<void> {
    const { shard, decoder, hash } = partial
    if (partial.snapshot !== undefined && this.#hashes.get(shard) === partial.sha256)
      return await stateMessages.send(channel, { type: 'want', shard: shard.name, begin: shard.length }, signal)
    this.#hashes.delete(shard)
    this.#partial = partial
    await stateMessages.send(channel, { type: 'want', shard: shard.name, begin: Math.floor(partial.bytes / 4) }, signal)
    await receiveChunks(channel, partial.bytes % 4, () => {}, signal) // the stream may have broken within a value
    for await (const chunk of channel.receiveBulk(float32.encodedLength(shard.length) - partial.bytes, signal)) {
      hash.update(chunk)
      decoder.write(chunk)
      partial.bytes += chunk.length
      this.#components.onProgress?.(this.#total - this.missing(), this.#total)
    }
    this.#partial = undefined
    decoder.end()
    if (hash.hex() !== partial.sha256) {
      throw invalid(channel.peer, `${shard.name} with the hash of its manifest, got another`)
    }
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

function invalid(peer: PeerId, problem: string): MurmurError {
  return new MurmurError({ code: 'MESSAGE_INVALID', message: `Expected from peer ${peer} ${problem}` })
}
