import { messageOf } from '../../../core/errors.ts'
import type { ShardResult } from '../../../core/events/run-report.ts'
import { warn } from '../../../core/events/telemetry.ts'
import { atStart, layoutAtStart } from '../../../core/model/shard-layout.ts'
import { hashLong, release } from '../../../core/vectors/long-vector.ts'
import type { PeerId } from '../../../network/transport.ts'
import type { CheckpointStore } from '../../../run/checkpoint/checkpoint-store.ts'
import type { ShardCopy } from '../../../run/checkpoint/copy-store.ts'
import { inMemory } from '../../../run/checkpoint/model-state.ts'
import { isOfHosts, type SplitStart } from '../../member/hosting.ts'
import type { RunProgress } from '../../progress/run-progress.ts'
import { fetchShardVector } from '../../transfer/fetch-shard-vector.ts'
import { assembledHash, ownRanges } from './assemble.ts'
import type { SplitComponents } from './split-components.ts'

export interface StartingComponents extends SplitComponents, Pick<RunProgress, 'roster'> {
  /** @default the peer has stored no starting model */
  checkpoints?: Pick<CheckpointStore, 'kept'>
}

/**
 * The model that a split run began with. No peer holds all of it: each host has stored its own shards in best/. At the
 * end they tell each other the hashes, and send the values to whoever needs them to deliver that model.
 */
export class StartingShards implements SplitStart {
  shards: readonly ShardResult[] | undefined
  readonly #c: StartingComponents
  /** The starting model's shards as an earlier session has delivered them. */
  #delivered: readonly ShardResult[] | undefined

  constructor(components: StartingComponents) {
    this.#c = components
  }

  get model(): string | undefined {
    return this.shards && assembledHash(this.shards)
  }

  /** Returns the hash of each of this peer's starting shards, by name. It is empty if best/ holds none. */
  async ownHashes(): Promise<Map<string, string>> {
    const hashes = new Map<string, string>()
    const values = await this.#stored()
    if (values)
      for (const { name, ...range } of ownRanges(this.#c))
        hashes.set(name, await hashLong(values, this.#c.clock, range))
    return hashes
  }

  /**
   * Settles the starting model's shards. Hosts that disagree on one have not begun with one model, so there is none.
   * @param final the shards that the run has ended with
   * @param own the result of `ownHashes`
   */
  settle(final: readonly ShardResult[], own: ReadonlyMap<string, string>): void {
    const found = final.map(shard => {
      const hashes = new Set([own.get(shard.name) ?? [], ...this.#told(shard.name).values()].flat())
      return { ...shard, version: 0, steps: 0, hash: hashes.size === 1 ? [...hashes][0]! : null }
    })
    // A finished run that is started again need not meet the others.
    this.shards = found.every(({ hash }) => hash) ? found : this.#delivered
  }

  async ownValues(signal: AbortSignal): Promise<Float32Array | undefined> {
    const { member, parts, clock, telemetry } = this.#c
    const stored = await this.#stored()
    if (stored || member.hosting.form !== 'cut') return stored
    // A host that came after the start takes its stage or slice from one that was there.
    const name = member.hosts[0]!
    const told = this.#told(name)
    try {
      const layout = layoutAtStart(parts.layouts.get(name)!)
      const { parameters } = await fetchShardVector(this.#c, layout, [...told.keys()], signal)
      if (![...told.values()].includes(await hashLong(parameters, clock))) throw new Error('other values were sent')
      return parameters
    } catch (error) {
      if (!signal.aborted) warn(telemetry, 'collect-failed', `Could not collect ${atStart(name)}: ${messageOf(error)}`)
      return undefined
    }
  }

  /** Reads the starting values of one hosted stage, slice or expert, if best/ still holds them and the run is over. */
  async read(name: string): Promise<ShardCopy | undefined> {
    const range = this.shards && ownRanges(this.#c).find(each => each.name === name)
    const values = range && (await this.#stored())
    return values && { parameters: values.subarray(range.offset, range.offset + range.length), version: 0, steps: 0 }
  }

  /** Returns what the other hosts have told as the hash of a shard's starting values. */
  #told(name: string): Map<PeerId, string> {
    return new Map(
      this.#c.roster.sites.flatMap(({ peer, report }) => {
        const start = report?.finalShards?.find(shard => shard.name === name)?.start
        return start ? [[peer, start] as const] : []
      }),
    )
  }

  async #stored(): Promise<Float32Array | undefined> {
    const { checkpoints, member, telemetry } = this.#c
    const best = await checkpoints?.kept?.read('best').catch(error => void warn(telemetry, 'checkpoint-damaged', error))
    try {
      if (!best?.progress?.scored?.isStart || !isOfHosts(best, member)) return undefined
      this.#delivered = best.progress.result?.shards
      return await inMemory(best.parameters)
    } finally {
      release(best?.parameters)
    }
  }
}
