import type { ShardResult } from '../../../core/events/run-report.ts'
import type { Status } from '../../../network/membership/status.ts'
import type { PeerId } from '../../../network/transport.ts'
import { shardLayouts } from '../../../run/checkpoint/shard-layouts.ts'
import { runId } from '../../../run/specification/run-id.ts'
import type { FinishInit } from '../../member/ending.ts'
import { type Hosting, WholeModel } from '../../member/hosting.ts'
import type { SwarmMember, SwarmMemberInit } from '../../member/swarm-member.ts'
import type { RunProgress } from '../../progress/run-progress.ts'
import { handOver } from '../../transfer/hand-over.ts'
import { assemble } from './assemble.ts'
import { type BestComponents, BestShards } from './best-shards.ts'
import { CopySender } from './copy-sender.ts'
import { KeptShards } from './kept-shards.ts'
import { type CollectionComponents, ShardCollection } from './shard-collection.ts'
import { type Arrival, type RecoveryComponents, ShardRecovery } from './shard-recovery.ts'
import { ShardVersions } from './shard-versions.ts'
import { ShardWatch } from './shard-watch.ts'

export interface HostingComponents
  extends CollectionComponents,
    Pick<RecoveryComponents, 'member' | 'setAside'>,
    Pick<BestComponents, 'checkpoints'>,
    Pick<
      RunProgress,
      'plan' | 'pace' | 'roster' | 'reports' | 'pacer' | 'waiting' | 'ownReport' | 'outcome' | 'onLagging' | 'common'
    > {
  /** Called once every member has had time to be heard, so that the host of a later stage can tell whether the run is over. */
  onHeardAll(): void
}

export interface HostingInit extends SwarmMemberInit, FinishInit, Pick<Arrival, 'joins'> {
  /** Whether this peer may move to the stage or slice with this index. See `PeerInit`. */
  moves?: ((part: number) => boolean) | undefined
}

/**
 * The hosting that stages, slices and pinned experts have in common: no peer need hold all of them, and none may be
 * lost or set back. It tracks their versions, has copies kept at other members, recovers from those, and collects the
 * model at the end.
 */
export abstract class SplitModel extends WholeModel {
  readonly versions: ShardVersions
  readonly kept: KeptShards
  readonly best: BestShards
  protected readonly c: HostingComponents &
    RecoveryComponents &
    Pick<SwarmMember, 'membership' | 'reputation' | 'layout' | 'nameOf'>
  protected readonly init: HostingInit
  protected readonly shardWatch: ShardWatch
  readonly #recovery: ShardRecovery
  readonly #collection: ShardCollection
  /**
   * The time until which this peer counts as just back from an absence. Only then does another host's step count make
   * it give up its own values.
   */
  #backUntil = -Infinity

  constructor(form: Hosting['form'], components: HostingComponents, init: HostingInit) {
    super(form)
    const { member, trainer, clock } = components
    const { membership, reputation, layout, nameOf } = member
    const { specification, resumed } = init
    const shared = { ...components, membership, reputation, layout, nameOf, specification, run: runId(specification) }
    this.versions = new ShardVersions(
      { ...shared, step: () => member.progress.step },
      {
        layouts: shardLayouts(trainer, specification),
        held: member.hosts.filter(name => resumed && resumed.hosts?.includes(name) !== false),
        saved: resumed?.progress?.parts,
      },
    )
    this.c = { ...shared, parts: this.versions }
    this.init = init
    this.best = new BestShards(this.c)
    this.kept = new KeptShards({ ...this.c, best: this.best })
    this.shardWatch = new ShardWatch(this.c)
    this.#recovery = new ShardRecovery(this.c, this.shardWatch, init)
    this.#collection = new ShardCollection(this.c, member, { ...init, layouts: this.versions.layouts })
    membership.watch(({ change }) => {
      const isBack = change === 'joined' && membership.peers().length === 1 && member.progress.step > 0
      if (isBack) this.#backUntil = clock.now() + 2000 * specification.heartbeat.timeout
    })
  }

  override async open(): Promise<void> {
    await this.#collection.start()
    await this.kept.start()
  }

  override async catchUp(...[follow, signal]: Parameters<Hosting['catchUp']>): Promise<boolean> {
    const { membership, parts, clock, specification } = this.c
    // Only a member can tell a newcomer whether its shard has been trained.
    const isNew =
      this.init.joins && !parts.names.some(name => parts.own(name)) && this.#hosted.length < parts.names.length
    while (isNew && membership.peers().length === 0) await clock.sleep(500 * specification.heartbeat.interval, signal)
    return await this.#recovery.run(this.followsHosts ? async () => (await follow()) ?? [] : async () => [], signal)
  }

  /** Whether catching up takes the shards that other peers host too. */
  protected get followsHosts(): boolean {
    return true
  }

  override watch(signal: AbortSignal): Promise<void>[] {
    const { parts } = this.c
    // A founder that does not average has skipped `catchUp`, so its shards have no recorded state yet.
    for (const name of this.#hosted) if (!parts.own(name)) parts.hold(name, { version: 0, steps: 0 })
    return [this.shardWatch.run(signal), new CopySender(this.c).run(signal)]
  }

  override onStatus(peer: PeerId, status: Status): void {
    const { parts, reputation, member, onLagging } = this.c
    parts.onStatus(peer, status, reputation.isProven(peer))
    if (member.life.isReady && this.#isStale) onLagging('behind')
  }

  /**
   * Whether this peer must not average with another. After a reset, two hosts of a shard average only once they know
   * that they have the same version.
   */
  override isApart(peer: PeerId): boolean {
    const { parts, membership } = this.c
    const differs = (name: string): boolean =>
      parts.orders(name) > 0 &&
      membership.get(peer)?.shards.includes(name) !== false &&
      parts.heldBy(peer, name)?.version !== parts.own(name)?.version
    return this.#isStale || this.#hosted.some(differs)
  }

  override lacksHost(): boolean {
    const { parts, membership, roster, outcome } = this.c
    const { result } = outcome
    const final = [...(result?.shards ?? []), ...roster.sites.flatMap(({ report }) => report?.finalShards ?? [])]
    const isThere = (name: string): boolean =>
      membership.hosts(name).length > 0 || final.some(shard => shard.name === name && shard.hash)
    return parts.names.some(name => !parts.own(name) && !isThere(name))
  }

  override async assemble(waitMs: number, signal: AbortSignal): Promise<ShardResult[]> {
    const best = await this.best.ownShards()
    const shards = await assemble({ ...this.c, best }, { ...this.init, waitMs }, signal)
    await this.best.settle(shards)
    this.#collection.expect(shards)
    return shards
  }

  override async finish(signal: AbortSignal): Promise<void> {
    await this.#collection.finish({ offersBest: await this.best.isStored() }, signal)
  }

  override async handOver(): Promise<void> {
    const { parts, member } = this.c
    if (!member.life.isReady) return
    const held = parts.names.filter(name => parts.own(name) || this.kept.isNeeded(name))
    const shards = held.map(name => parts.layouts.get(name)!.shards)
    await handOver(this.c, shards, parts.names)
  }

  get #hosted(): string[] {
    return this.c.member.hosts.filter(name => this.versions.layouts.has(name))
  }

  /** Whether this peer is just back, and its values would set back the other hosts of one of its shards. */
  get #isStale(): boolean {
    const { clock, parts, member } = this.c
    return (
      clock.now() < this.#backUntil &&
      !member.life.hasFinished &&
      this.#hosted.some(name => this.#recovery.lagsHosts(name, parts.own(name)))
    )
  }
}
