import { messageOf } from '../../../core/errors.ts'
import type { ShardResult } from '../../../core/events/run-report.ts'
import { warn } from '../../../core/events/telemetry.ts'
import type { ParameterLayout } from '../../../core/model/layout.ts'
import { atBest, isExpert, layoutAtBest, layoutShards } from '../../../core/model/shard-layout.ts'
import { hashLong, release } from '../../../core/vectors/long-vector.ts'
import { sharedFloats } from '../../../core/vectors/parameters.ts'
import type { PeerId } from '../../../network/transport.ts'
import type { CheckpointStore } from '../../../run/checkpoint/checkpoint-store.ts'
import type { ShardCopy } from '../../../run/checkpoint/copy-store.ts'
import { inMemory } from '../../../run/checkpoint/model-state.ts'
import type { BestShard } from '../../../run/checkpoint/shard-claims.ts'
import { type AgreedBest, isOfHosts, type SplitBest } from '../../member/hosting.ts'
import { fetchShardVector } from '../../transfer/fetch-shard-vector.ts'
import { transferTimeout } from '../../transfer/state-protocol.ts'
import { assembledHash, ownRanges, TRUNK } from './assemble.ts'
import { declineTrial, isTrialOpen, type TrialComponents, tryOut } from './best-trial.ts'
import type { SplitComponents } from './split-components.ts'

export interface BestComponents extends SplitComponents, TrialComponents {
  /** @default the peer has stored no best model */
  checkpoints?: Pick<CheckpointStore, 'kept'>
}

type Stored = Omit<BestShard, 'hash'> & { shards: readonly ShardResult[] | undefined; values: Float32Array }

type Held = BestShard & { peer: PeerId; name: string }

/**
 * The best model of a split run. No peer holds all of it: for each candidate, every host has copied its own shards, and
 * has stored the best of these in best/. At the end they tell each other the hashes, choose one host's values for each
 * shard, and send those to whoever needs them.
 */
export class BestShards implements SplitBest {
  agreed: AgreedBest | undefined
  lacking: readonly string[] = []
  /** The layout of each shard that a peer can be asked for, by name. */
  readonly layouts: ReadonlyMap<string, ParameterLayout>
  readonly #c: BestComponents
  /** What all hosts have told of the shards in their best/, by rising peer id. */
  #held: readonly Held[] = []

  constructor(components: BestComponents) {
    const { trainer, parts, member } = components
    this.#c = components
    const trunk = trainer.layout.shards.map(({ name }) => name).filter(name => !isExpert(name))
    const layouts = new Map(parts.layouts)
    if (member.hosts.some(isExpert)) layouts.set(TRUNK, layoutShards(trainer.layout, trunk).layout)
    this.layouts = layouts
  }

  isCoveredBy(peers: readonly PeerId[]): boolean {
    const { parts, member } = this.#c
    const isHosted = (name: string): boolean => member.membership.hosts(name).some(peer => peers.includes(peer))
    return parts.names.every(name => member.hosts.includes(name) || isHosted(name))
  }

  /** Describes each of this peer's shards in best/, by name. It is empty if best/ holds no candidate. */
  async ownShards(): Promise<Map<string, BestShard>> {
    const shards = new Map<string, BestShard>()
    const stored = await this.#stored()
    if (stored)
      for (const { name, ...range } of ownRanges(this.#c)) {
        const { candidate, step, values } = stored
        shards.set(name, { candidate, step, hash: await hashLong(values, this.#c.clock, range) })
      }
    return shards
  }

  /**
   * Chooses the candidate that most hosts have, among those of which each shard has a holder. Hosts of one shard have
   * copied slightly different values, and those of the lowest peer id count.
   * @param final the shards that the run has ended with
   */
  async settle(final: readonly ShardResult[]): Promise<void> {
    const { roster, ownReport, transport } = this.#c
    const told = [{ peer: transport.id, report: ownReport.told }, ...roster.sites]
    this.#held = told
      .flatMap(
        ({ peer, report }) =>
          report?.finalShards?.flatMap(({ name, best }) => (best ? { ...best, name, peer } : [])) ?? [],
      )
      .sort((a, b) => (a.peer < b.peer ? -1 : 1))
    const candidates = [...Map.groupBy(this.#held, ({ candidate }) => candidate).values()]
      .sort((a, b) => b.length - a.length)
      .map(held => final.map(({ name }) => held.find(each => each.name === name)))
    const chosen = candidates.find(shards => shards.every(shard => shard !== undefined))
    const stored = await this.#stored()
    const isHeld = ({ name }: ShardResult): boolean =>
      this.#held.some(each => each.name === name && each.candidate === stored?.candidate)
    this.lacking = chosen ? [] : final.filter(shard => !isHeld(shard)).map(({ name }) => name)
    // A finished run that is started again need not meet the others.
    if (stored?.shards) this.agreed = agreedOn(stored, stored.shards)
    else if (chosen) {
      const shards = chosen.map(({ name, step: steps, hash, peer }) => {
        return { name, version: 0, steps, hash, host: roster.named(peer) }
      })
      this.agreed = agreedOn(chosen[0]!, shards)
    }
  }

  async tryOut(...[{ isDue, waitMs }, score, signal]: Parameters<SplitBest['tryOut']>): Promise<void> {
    const values = (isDue || isTrialOpen(this.#c)) && (await this.#agreedValues(signal))
    if (!values) return declineTrial(this.#c)
    // Other hosts may have to fetch their shards first.
    const longest = Math.max(...this.layouts.values().map(({ length }) => length))
    await tryOut(this.#c, { values, waitMs: waitMs + transferTimeout(longest), score }, signal)
  }

  /** Whether best/ holds this peer's share of the agreed model. It does not once the final model has replaced that. */
  async isStored(): Promise<boolean> {
    return (await this.#stored())?.shards !== undefined
  }

  /** Reads the best values of one hosted stage, slice, expert or trunk, if best/ holds them. */
  async read(name: string): Promise<ShardCopy | undefined> {
    const range = ownRanges(this.#c).find(each => each.name === name)
    const stored = range && (await this.#stored())
    if (!stored) return undefined
    const parameters = stored.values.subarray(range.offset, range.offset + range.length)
    return { parameters, version: 0, steps: stored.step }
  }

  /** Returns this peer's share of the agreed model, from best/ where that has it, and else from other hosts. */
  async #agreedValues(signal: AbortSignal): Promise<Float32Array | undefined> {
    const { trainer, transport, clock, telemetry } = this.#c
    if (!this.agreed) return undefined
    const values = sharedFloats(trainer.layout.length)
    for (const { name, offset } of ownRanges(this.#c)) {
      const { hash } = this.agreed.shards.find(shard => shard.name === name)!
      const holders = this.#held.flatMap(each => (each.name === name && each.hash === hash ? each.peer : []))
      try {
        const shard = holders.includes(transport.id)
          ? await this.read(name)
          : await fetchShardVector(this.#c, layoutAtBest(this.layouts.get(name)!), holders, signal)
        if (!shard || (await hashLong(shard.parameters, clock)) !== hash) throw new Error('it has other values')
        values.set(shard.parameters, offset)
      } catch (error) {
        signal.throwIfAborted()
        return void warn(telemetry, 'collect-failed', `Could not collect ${atBest(name)}: ${messageOf(error)}`)
      }
    }
    return values
  }

  /** Reads the candidate in best/. It has `shards` once the hosts have agreed on it. */
  async #stored(): Promise<Stored | undefined> {
    const { checkpoints, member, telemetry } = this.#c
    const best = await checkpoints?.kept?.read('best').catch(error => void warn(telemetry, 'checkpoint-damaged', error))
    try {
      const candidate = best?.progress?.scored?.candidate
      if (!best || !candidate || !isOfHosts(best, member)) return undefined
      const { step, parameters, progress } = best
      return { candidate, step, shards: progress?.result?.shards, values: await inMemory(parameters) }
    } finally {
      release(best?.parameters)
    }
  }
}

function agreedOn({ candidate, step }: Omit<BestShard, 'hash'>, shards: readonly ShardResult[]): AgreedBest {
  return { candidate, step, shards, model: assembledHash(shards) }
}
