import { discard } from '../../../core/debug-log.ts'
import { messageOf } from '../../../core/errors.ts'
import type { RunReport } from '../../../core/events/run-report.ts'
import { warn } from '../../../core/events/telemetry.ts'
import type { PeerId } from '../../../network/transport.ts'
import type { RunSpecification } from '../../../run/specification/schema.ts'
import { obstacleToWholeModel } from '../../../run/specification/sites.ts'
import { shareableReport } from '../../disclosure/disclosure.ts'
import type { SwarmMember, SwarmMemberComponents } from '../../member/swarm-member.ts'
import type { RunProgress } from '../../progress/run-progress.ts'
import type { Recovery } from '../../recovery/recovery.ts'
import { askResult, serveJson } from '../../transfer/result-protocol.ts'
import { transferTimeout } from '../../transfer/state-protocol.ts'

const MOST_KEEPERS = 4

/** Milliseconds between two questions to a keeper: during the run, and while this site waits for it. */
const ASKING_MS = { during: 2000, waiting: 250 }

type KeepersComponents = SwarmMemberComponents & Pick<RunProgress, 'roster' | 'earlyEnd' | 'outcome'>

/** A site's dealings with members that do not train: it leaves the final model with them, or gets it there if it missed the end. */
export class Keepers {
  readonly #c: KeepersComponents
  readonly #member: Pick<SwarmMember, 'life' | 'membership'>
  readonly #run: RunSpecification
  readonly #stopped = new AbortController()
  /** The keepers that this site has heard of, including those that seem lost, as all do to a site that has slept. */
  #known: PeerId[] = []
  #final: { peer: PeerId; report: RunReport } | undefined
  #offered: RunReport | undefined
  #isAsking = false

  constructor(components: KeepersComponents, member: Pick<SwarmMember, 'life' | 'membership'>, run: RunSpecification) {
    this.#c = components
    this.#member = member
    this.#run = run
  }

  /** Whether the run has ended without this site. */
  get hasFinal(): boolean {
    return this.#final !== undefined
  }

  async start(): Promise<void> {
    await serveJson(this.#c, 'layout', () => this.#c.trainer.layout)
    await serveJson(this.#c, 'result', () => ({ report: this.#offered }))
  }

  stop(): void {
    this.#stopped.abort('stopped')
  }

  /** Called with each heartbeat of a keeper. */
  onKeeper(peer: PeerId): void {
    if (this.#known.includes(peer) || obstacleToWholeModel(this.#run)) return
    this.#known = [...this.#known, peer].slice(-MOST_KEEPERS)
    if (!this.#isAsking) this.#askUntilFinal(this.#stopped.signal).catch(discard('asking keepers')) // stopped
  }

  /** Takes the run's final model from a keeper, if one has it. The trainer must be idle. */
  async adoptFinal(recovery: Recovery, signal: AbortSignal): Promise<RunReport | undefined> {
    const { telemetry } = this.#c
    this.stop()
    await this.#ask(signal)
    if (!this.#final) return undefined
    const { peer, report } = this.#final
    if (report.model === this.#c.outcome.result?.model) return report
    telemetry.record({
      type: 'state',
      state: 'fetching',
      detail: 'the final model, as the run ended without this site',
    })
    try {
      await recovery.adoptFinal(peer, report.model, signal)
      return report
    } catch (error) {
      signal.throwIfAborted()
      const message = `The run has ended, but its final model did not arrive. Run the same command again. ${messageOf(error)}`
      warn(telemetry, 'final-model-missed', message)
      return undefined
    }
  }

  /** Offers the final model, and waits until the keepers that are present have taken note. */
  async handOver(
    report: RunReport,
    { waitMs, save }: { waitMs: number; save(): Promise<void> },
    signal: AbortSignal,
  ): Promise<void> {
    const { clock, telemetry, transport } = this.#c
    const { membership } = this.#member
    this.stop()
    this.#offered = shareableReport(report)
    const present = membership.peers().filter(({ peer }) => this.#known.includes(peer))
    if (present.length === 0) return
    this.#member.life.announceFinished()
    await save()
    let end = clock.now() + waitMs
    // The keeper's transfer fails by itself when it stalls. This bounds one that only claims to be busy.
    const latest = end + transferTimeout(this.#c.trainer.layout.length)
    for (const { peer, name = peer } of present) {
      telemetry.record({ type: 'state', state: 'lingering', detail: `leaving the final model with ${name}` })
      for (;;) {
        const { heard, isBusy } = await askResult(this.#c, peer, signal)
        if (heard?.includes(transport.id)) break
        if (isBusy) end = Math.min(latest, clock.now() + waitMs)
        if (clock.now() > end || !membership.get(peer)) {
          warn(
            telemetry,
            'model-not-kept',
            `${name} has not fetched the final model. Run the same command again to offer it`,
          )
          break
        }
        await clock.sleep(ASKING_MS.waiting, signal)
      }
    }
  }

  async #askUntilFinal(signal: AbortSignal): Promise<void> {
    this.#isAsking = true
    // A site that has just started has not heard the others yet, and would take them for absent.
    await this.#c.clock.sleep(2000 * this.#run.heartbeat.interval, signal)
    for (await this.#ask(signal); !this.#final; await this.#ask(signal))
      await this.#c.clock.sleep(ASKING_MS.during, signal)
    signal.throwIfAborted()
    const { roster } = this.#c
    for (const site of roster.sites) site.isExcused ||= !roster.isPresent(site)
    this.#c.earlyEnd.endNow()
  }

  /**
   * Asks the keepers for a final model. Any member can call itself a keeper, so none is believed while most sites are
   * there, or against a mean that this site took part in.
   */
  async #ask(signal: AbortSignal): Promise<void> {
    const { roster } = this.#c
    const { result } = this.#c.outcome
    const active = roster.sites.filter(site => roster.isPresent(site) && !site.report?.result)
    if (this.#final || 2 * active.length > roster.sites.length) return
    for (const peer of this.#known) {
      const { report } = await askResult(this.#c, peer, signal)
      if (report && (!result?.finalMean || result.model === report.model)) this.#final ??= { peer, report }
    }
  }
}
