import { trainsExperts } from '../../../compute/trainer/trainer.ts'
import { discard } from '../../../core/debug-log.ts'
import { usage } from '../../../core/errors.ts'
import type { ShardResult } from '../../../core/events/run-report.ts'
import { expertLayout, isExpert, trainedShards } from '../../../core/model/shard-layout.ts'
import { type LongVector, writeRange } from '../../../core/vectors/long-vector.ts'
import { withReplaceableHandlers } from '../../../network/replaceable-handlers.ts'
import { runId } from '../../../run/specification/run-id.ts'
import { WholeModel } from '../../member/hosting.ts'
import { fetchShardVector } from '../../transfer/fetch-shard-vector.ts'
import { assemble } from '../hosting/assemble.ts'
import type { HostingComponents, HostingInit } from '../hosting/split-model.ts'
import { MixtureHosting } from './mixture-hosting.ts'

/**
 * Hosts a mixture of experts that routes each token: the peer trains some experts, and holds copies of the others. This
 * class connects `MixtureHosting`, which does the work, to the site's life.
 */
export class CopiedExperts extends WholeModel {
  readonly #c: HostingComponents
  readonly #init: HostingInit
  readonly #copyEvery: number
  #mixture: MixtureHosting
  #hasFetchedCopies = false

  constructor(components: HostingComponents, init: HostingInit, copyEvery: number) {
    super('mixture')
    // After a pause, a new `MixtureHosting` must take over the protocol handlers of the former one.
    this.#c = { ...components, transport: withReplaceableHandlers(components.transport) }
    this.#init = init
    this.#copyEvery = copyEvery
    this.#mixture = this.#createMixture()
  }

  override async onJoined(wasBehind: boolean, signal: AbortSignal): Promise<void> {
    if (this.#c.member.life.phase === 'resuming') this.#mixture = this.#createMixture()
    await this.#mixture.start(wasBehind, signal)
    this.#hasFetchedCopies = wasBehind
  }

  /** A joiner's copies are quantized, but the run can deliver its starting model only if all sites hold the same bits. */
  async completeStart(parameters: LongVector, signal: AbortSignal): Promise<void> {
    if (!this.#hasFetchedCopies) return
    const { trainer, member } = this.#c
    const { membership, hosts, progress } = member
    const link = { ...this.#c, run: runId(this.#init.specification) }
    for (const { name, offset } of trainer.layout.shards.filter(
      ({ name }) => isExpert(name) && !hosts.includes(name),
    )) {
      const exact = await fetchShardVector(
        link,
        expertLayout(trainer.layout, name),
        membership.hosts(name),
        signal,
      ).catch(discard('fetching the starting values of an expert'))
      if (exact?.steps !== progress.step) return
      await writeRange(parameters, offset, exact.parameters)
    }
  }

  override onStep(step: number): void {
    this.#mixture.onStep(step)
  }

  override settle(): Promise<void> {
    return this.#mixture.settle()
  }

  override renewCopies(signal: AbortSignal): Promise<void> {
    return this.#mixture.renew(signal)
  }

  override async assemble(waitMs: number, signal: AbortSignal): Promise<ShardResult[]> {
    await this.#mixture.stop()
    return await assemble({ ...this.#c, mixture: this.#mixture }, { ...this.#init, waitMs }, signal)
  }

  override async handOver(): Promise<void> {
    await this.#mixture.stop()
    if (this.#c.member.life.isReady) await this.#mixture.handOver()
  }

  #createMixture(): MixtureHosting {
    const { specification, keeps: pinned = [] } = this.#init
    const { trainer, random, member } = this.#c
    if (!trainsExperts(trainer)) throw usage('Expected a trainer that can train experts')
    const { interval, timeout } = specification.heartbeat
    return new MixtureHosting(
      {
        ...this.#c,
        parameters: trainer,
        layout: trainer.layout,
        run: runId(specification),
        membership: member.membership,
        random: random.fork('copies'),
        step: () => member.progress.step,
        trained: () => member.hosts.filter(isExpert),
        train: async experts => {
          const shards = trainedShards(trainer.layout, experts)
          // The trainer changes first, because that takes a while, in which others would find no averager to answer them.
          await trainer.train(shards)
          await member.host(shards)
        },
      },
      {
        copyEvery: this.#copyEvery,
        feedback: trainer.description.feedback ?? false,
        interval: interval * 1000,
        timeout: timeout * 1000,
        pinned,
      },
    )
  }
}
