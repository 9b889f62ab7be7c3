import { lingerMs } from '../../ending/finish.ts'
import type { Hosting } from '../hosting.ts'
import { PartHosting, type PartSite } from './part-hosting.ts'
import { type HostingComponents, type HostingInit, SplitModel } from './split-model.ts'

/** Hosts one pipeline stage or tensor slice. Each step calls the hosts of the others. */
export class CutModel extends SplitModel {
  override readonly moving: AbortSignal
  readonly servedSites: Hosting['servedSites']
  readonly #part: PartHosting

  constructor(components: HostingComponents, init: HostingInit) {
    super('cut', components, init)
    const { progress } = components
    const site: PartSite = {
      weight: () => progress.finalWeight() ?? 1,
      awaitsSite: () => progress.pacer.expected().length > 0,
    }
    this.#part = PartHosting.of({ ...this.c, site })!
    this.moving = this.#part.moving
    this.servedSites = this.#part.hasText ? undefined : this.#part
  }

  override get movesTo(): number | undefined {
    return this.#part.movesTo
  }

  override async open(): Promise<void> {
    await super.open()
    await this.#part.start()
  }

  override watch(signal: AbortSignal): Promise<void>[] {
    const { moves, specification } = this.init
    const { interval, timeout } = specification.heartbeat
    return [
      ...super.watch(signal),
      this.#part.hearMembers(interval, signal).then(this.c.onHeardAll),
      this.#part.watchText(timeout, signal),
      ...(moves ? [this.#part.watchOthers(moves, this.c.random.fork('move'), interval, signal)] : []),
    ]
  }

  override awaitHosts(signal: AbortSignal): Promise<void> {
    return this.#part.awaitHosts(signal)
  }

  override async finish(signal: AbortSignal): Promise<void> {
    await super.finish(signal)
    await this.#part.serveOut(lingerMs(this.init), signal)
  }

  override close(): void {
    this.#part.stop()
  }
}
