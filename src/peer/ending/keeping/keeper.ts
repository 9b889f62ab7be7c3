import type { RunReport } from '../../../core/events/run-report.ts'
import { type Telemetry, warn } from '../../../core/events/telemetry.ts'
import type { Random } from '../../../core/math/random.ts'
import { Reputation } from '../../../core/mesh/reputation.ts'
import type { ParameterLayout } from '../../../core/model/layout.ts'
import { type ModelVersion, workIn } from '../../../core/model/model-version.ts'
import type { Clock } from '../../../core/time/clock.ts'
import { filling, type LongSource, readRange, release } from '../../../core/vectors/long-vector.ts'
import type { ParameterHost } from '../../../core/vectors/parameters.ts'
import type { Membership } from '../../../network/membership/membership.ts'
import { isEstablished } from '../../../network/membership/status.ts'
import type { PeerId, Transport } from '../../../network/transport.ts'
import { MOST_SITES } from '../../../run/records/report-schema.ts'
import type { Claim } from '../../member/claim.ts'
import { SiteReports } from '../../sites/site-reports.ts'
import { reportEvent } from '../../training/report/build-report.ts'
import { KnownRows } from '../../training/report/known-rows.ts'
import { askResult, fetchParameters, serveJson } from '../../transfer/result-protocol.ts'
import { serveState } from '../../transfer/serve-state.ts'

/**
 * The milliseconds between two checks of the sites, between two copies of an unfinished model, and before a failed site
 * is asked again.
 */
const MS = { look: 250, copy: 10_000, retry: 10_000 }

/** Copies of an unfinished model take at most this share of the time, since they use a site's uplink. */
const COPYING = 0.05

export interface HeldModel {
  parameters: LongSource
  step: number
  /** The model's version; absent if the site that it came from did not answer the comparison. */
  version?: ModelVersion | undefined
  /** The run's report, which is present if the model is final. */
  report?: RunReport | undefined
}

interface KeeperComponents extends Pick<ParameterHost, 'scratch'> {
  transport: Transport
  clock: Clock
  random: Random
  telemetry: Telemetry
  /** The membership, which must have been started. */
  membership: Membership
  layout: ParameterLayout
  run: string
  /** Writes a model to the disk. @throws MurmurError `STORAGE_FAILED` */
  store(model: HeldModel): Promise<void>
}

/** A member without data or weight. It copies the model from the sites, and hands it to those that come when the others have gone. */
export class Keeper {
  readonly #c: KeeperComponents
  #held: HeldModel | undefined
  /** The final model of each site that has offered one, and the start of the process that did. */
  readonly #offers = new Map<PeerId, { model: string; startedAt: number }>()
  readonly #retryAt = new Map<PeerId, number>()
  readonly #rows = new KnownRows()
  #copyAt = 0
  #isBusy = false

  constructor(components: KeeperComponents, held: HeldModel | undefined) {
    this.#c = components
    this.#held = held
    const { model = '', sites = [] } = held?.report ?? {}
    for (const { id } of sites.filter(site => !site.otherModel)) this.#offers.set(id, { model, startedAt: 0 })
  }

  /** Serves the model and copies newer ones until the signal fires, and then rejects with its reason. */
  async run(signal: AbortSignal): Promise<never> {
    const { clock, membership, random, telemetry } = this.#c
    await this.#serve()
    this.#announce()
    for (; ; await clock.sleep(MS.look, signal)) {
      for (const [peer, at] of this.#retryAt) if (at <= clock.now()) this.#retryAt.delete(peer)
      for (const { peer } of membership.peers()) this.#rows.meet(peer)
      const sites = membership.peers().filter(site => isEstablished(site) && !this.#retryAt.has(site.peer))
      for (const { peer, state, step, startedAt } of random.shuffle(sites)) {
        try {
          if (state === 'lingering' && !this.#hasOffered(peer)) await this.#takeOffer(peer, startedAt, signal)
          if (state === 'training') await this.#copy(peer, step, signal)
        } catch (error) {
          signal.throwIfAborted()
          this.#retryAt.set(peer, clock.now() + MS.retry)
          warn(telemetry, 'model-not-kept', error)
        }
      }
    }
  }

  async #serve(): Promise<void> {
    const { clock, layout, membership } = this.#c
    await serveJson(this.#c, 'layout', () => layout)
    await serveJson(this.#c, 'result', () => ({
      report: this.#held?.report,
      isBusy: this.#isBusy,
      heard: [...this.#offers.keys()].filter(peer => this.#hasOffered(peer)),
    }))
    await this.#reports(() =>
      Boolean(this.#held?.version && !this.#held.report && !membership.peers().some(isEstablished)),
    ).start()
    await serveState({
      ...this.#c,
      parameters: {
        scratch: this.#c.scratch,
        snapshot: async (offset, into) => {
          await readRange(this.#held!.parameters, offset, into)
          return { step: this.#held!.step }
        },
      },
      reputation: new Reputation(clock),
      progress: () => ({ tokens: 0 }),
      // A site that is present has newer parameters.
      ready: () => Boolean(this.#held && (this.#held.report || !membership.peers().some(isEstablished))),
    })
  }

  /**
   * Creates the reports with which this keeper answers sites.
   * @param isOffering whether a returning site should compare its model with this copy
   */
  #reports(isOffering: () => boolean): SiteReports {
    const claimFor = (): Claim => {
      const { version = { rollbacks: 0, position: 0, sites: {} }, step = 0 } = this.#held ?? {}
      return { version, step, lineage: `kept ${workIn(version)}`, tolerance: 0, wasLevel: false, refuses: [] }
    }
    return new SiteReports({
      ...this.#c,
      claimFor,
      onReport() {},
      own: () => ({ version: 1, plan: {}, ...(isOffering() && { progress: {} }) }),
    })
  }

  #hasOffered(peer: PeerId): boolean {
    return this.#offers.get(peer)?.startedAt === (this.#c.membership.get(peer)?.startedAt ?? -1)
  }

  async #copy(peer: PeerId, step: number, signal: AbortSignal): Promise<void> {
    const { clock } = this.#c
    const began = clock.now()
    if (this.#held?.report || began < this.#copyAt) return
    const version = (await this.#reports(() => false).compare(peer, signal))?.model?.version
    const held = this.#held?.version
    // Peers that divide one corpus count only their own steps.
    const isNewer =
      version && held && (version.done !== undefined || version.rollbacks > 0)
        ? (version.rollbacks - held.rollbacks || workIn(version) - workIn(held)) > 0
        : step > (this.#held?.step ?? -1)
    if (isNewer && (version?.rollbacks ?? 0) <= (this.#c.transport.orders?.rollbacks?.() ?? 0))
      await this.#fetch(peer, { version }, signal)
    this.#copyAt = began + Math.max(MS.copy, (clock.now() - began) / COPYING)
  }

  async #takeOffer(peer: PeerId, startedAt: number, signal: AbortSignal): Promise<void> {
    const { report } = await askResult(this.#c, peer, signal)
    if (!report) return
    const { model } = report
    const held = this.#held
    if (held?.report?.model === model)
      await this.#hold({ ...held, report: this.#rows.merge(held.report, report, peer) })
    else if (this.#prevails(model, peer)) await this.#fetch(peer, { report }, signal)
    this.#offers.set(peer, { model, startedAt })
    if (this.#offers.size > MOST_SITES) this.#offers.delete(this.#offers.keys().next().value!)
  }

  /**
   * Whether a site's final model is to replace the kept one. One site that ends alone must neither end the run for
   * those that train on, nor replace what several agreed on.
   */
  #prevails(model: string, peer: PeerId): boolean {
    const votes = (hash: string | undefined): number =>
      [...this.#offers].filter(([site, offer]) => site !== peer && offer.model === hash).length
    const training = this.#c.membership.peers().filter(({ state }) => state === 'training').length
    return 1 + votes(model) > Math.max(training, votes(this.#held?.report?.model))
  }

  async #fetch(
    peer: PeerId,
    { report, version }: Pick<HeldModel, 'report' | 'version'>,
    signal: AbortSignal,
  ): Promise<void> {
    this.#isBusy = true
    try {
      const fetched = await fetchParameters(this.#c, { peer, model: report?.model }, signal)
      await filling(
        fetched.parameters,
        this.#hold({ ...fetched, version, report: report && this.#rows.merge(undefined, report, peer) }),
      )
    } finally {
      this.#isBusy = false
    }
  }

  async #hold(model: HeldModel): Promise<void> {
    // Sites count their own steps, and readers take the checkpoint with the highest number.
    const held = { ...model, step: Math.max(model.step, this.#held?.step ?? 0) }
    await this.#c.store(held)
    if (this.#held?.parameters !== held.parameters) release(this.#held?.parameters)
    this.#held = held
    this.#announce()
  }

  #announce(): void {
    const { telemetry, membership } = this.#c
    const held = this.#held
    membership.update({ step: held?.step ?? 0 })
    const kept = held?.report ? 'the final model and its report; Ctrl-C stops' : `the model of step ${held?.step}`
    telemetry.record({
      type: 'state',
      state: 'serving',
      detail: held ? `keeping ${kept}` : 'waiting for a model to keep',
    })
    if (held?.report) telemetry.record(reportEvent(held.report))
  }
}
