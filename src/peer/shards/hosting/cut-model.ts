import { trainsTogether } from '../../../run/specification/sites.ts'
import { lingerMs } from '../../member/ending.ts'
import type { Hosting } from '../../member/hosting.ts'
import { finalWeight } from '../../sites/contribution.ts'
import { followRounds } from './served-rounds.ts'
import { ShardHosting, type ShardSite } from './shard-hosting.ts'
import { type HostingComponents, type HostingInit, SplitModel } from './split-model.ts'

/** Hosts one pipeline stage or tensor slice. Each step calls the hosts of the others. */
export class CutModel extends SplitModel {
  override readonly moving: AbortSignal
  readonly servedSites: Hosting['servedSites']
  readonly #shard: ShardHosting

  constructor(components: HostingComponents, init: HostingInit) {
    super('cut', components, init)
    const { plan, roster, pacer } = components
    const site: ShardSite = {
      weight: () => (trainsTogether(init.specification) ? finalWeight(plan, roster) : 1),
      awaitsSite: () => pacer.expected().length > 0,
      progressOf: peer => roster.get(peer)?.report?.progress,
    }
    this.#shard = ShardHosting.of({ ...this.c, site })!
    this.moving = this.#shard.moving
    this.servedSites = this.#shard.hasText ? undefined : this.#shard
  }

  override get movesTo(): number | undefined {
    return this.#shard.movesTo
  }

  override async open(): Promise<void> {
    await super.open()
    await this.#shard.start()
  }

  override watch(signal: AbortSignal): Promise<void>[] {
    const { moves, specification } = this.init
    const { interval, timeout } = specification.heartbeat
    return [
      ...super.watch(signal),
      this.#shard.hearMembers(interval, signal).then(this.c.onHeardAll),
      this.#shard.watchText(timeout, signal),
      ...(this.servedSites ? [followRounds(this.c, this.servedSites, signal)] : []),
      ...(moves ? [this.#shard.watchOthers(moves, this.c.random.fork('move'), interval, signal)] : []),
    ]
  }

  override awaitHosts(signal: AbortSignal): Promise<void> {
    return this.#shard.awaitHosts(signal)
  }

  override async finish(signal: AbortSignal): Promise<void> {
    await super.finish(signal)
    await this.#shard.serveOut(lingerMs(this.init), signal)
  }

  override close(): void {
    this.#shard.stop()
  }
}
