import { messageOf } from '../../../core/errors.ts'
import { warn } from '../../../core/events/telemetry.ts'
import { layoutShards, trainedShards } from '../../../core/model/shard-layout.ts'
import type { Status } from '../../../network/membership/status.ts'
import type { PeerId } from '../../../network/transport.ts'
import { MISSED_STEPS } from '../../../run/checkpoint/shard-claims.ts'
import type { RunProgress } from '../../progress/run-progress.ts'
import { objectionTo } from '../../recovery/vet-model.ts'
import { fetchShardVector } from '../../transfer/fetch-shard-vector.ts'
import type { SplitComponents } from './split-components.ts'

/** Two hosts count as equally far along within this share of the run, or within these steps. */
const LEVEL = { share: 0.05, steps: 10 }

/**
 * A trunk that did not arrive or was refused is tried again after `ms`, or `factor` times as long as the attempt took.
 */
const RETRY = { ms: 60_000, factor: 20 }

type TrunkComponents = SplitComponents & Pick<RunProgress, 'onLagging' | 'common'>

/**
 * Schedules the trunk, the parameters that sequence-routed experts share, where peers train freely. The trunk has steps
 * of its own: those of the furthest expert, which fits no other trunk. A host that is behind trains it at the learning
 * rate of that step, and not at all once that expert has finished. A host that has missed many steps fetches the newer
 * trunk.
 */
export class Trunk {
  readonly #c: TrunkComponents
  /** The run's number of steps. */
  readonly #steps: number
  /** For each expert: the steps by which all its hosts were last ahead of this peer. */
  readonly #leads = new Map<string, number>()
  /** The experts whose hosts have a trunk that averaging with this peer would set back, and from when to fetch each. */
  readonly #newer = new Map<string, number>()
  /** The steps of the last trunk that this peer fetched. */
  #taken = 0

  constructor(components: TrunkComponents, steps: number) {
    this.#c = components
    this.#steps = steps
  }

  /** Whether a peer has a newer trunk, so that this one must not average with it. */
  isApart(peer: PeerId): boolean {
    return this.#newer.keys().some(name => this.#c.member.membership.hosts(name).includes(peer))
  }

  /** Whether a newer trunk should be fetched. */
  get isDue(): boolean {
    return this.#due() !== undefined
  }

  onStatus({ shards }: Status): void {
    const { parts, member, onLagging } = this.#c
    if (!member.life.isReady || member.life.hasFinished) return
    for (const name of shards) if (parts.layouts.has(name)) this.#compare(name)
    if (this.isDue) onLagging('behind')
  }

  /** Sets the trunk's learning rate for the next step. */
  onStep(): void {
    const { trainer, parts } = this.#c
    const lead = this.#isFinished ? Infinity : parts.trunkLead
    trainer.leadSchedule?.(0, undefined, 1, parts.trunkLead > this.#tolerance ? lead : 0)
  }

  /** Fetches the newest trunk, unless this peer has it, and returns whether it took one. The trainer must be idle. */
  async catchUp(signal: AbortSignal): Promise<boolean> {
    const { parts, member, clock, telemetry } = this.#c
    this.#leads.clear()
    for (const name of parts.names) this.#compare(name)
    const name = this.#due()
    const began = clock.now()
    const objection = name && (await this.#take(name, signal).catch(messageOf))
    signal.throwIfAborted()
    this.onStep()
    if (!objection) return name !== undefined
    this.#newer.set(name, clock.now() + Math.max(RETRY.ms, RETRY.factor * (clock.now() - began)))
    const message = `This peer keeps its own trunk at step ${member.progress.step}, instead of that of ${name}: ${objection}`
    warn(telemetry, 'catch-up-refused', message)
    return false
  }

  get #tolerance(): number {
    return Math.max(LEVEL.steps, LEVEL.share * this.#steps)
  }

  get #isFinished(): boolean {
    return this.#c.member.progress.step + this.#c.parts.trunkLead >= this.#steps
  }

  /** Returns the steps of an expert's slowest host; 0 if it has no host. */
  #stepsOf(expert: string): number {
    const { membership } = this.#c.member
    const steps = membership.hosts(expert).map(peer => membership.get(peer)!.step)
    return steps.length > 0 ? Math.min(this.#steps, ...steps) : 0
  }

  /** Updates the trunk's lead from an expert's hosts, or notes that their trunk has to be fetched. */
  #compare(expert: string): void {
    const { parts, member } = this.#c
    if (member.hosts.includes(expert) || this.#taken >= this.#steps) return
    const steps = this.#stepsOf(expert)
    const lead = Math.max(0, steps - member.progress.step)
    // Hosts that gain much between two heartbeats have been out of reach, and are not merely faster.
    const gained = Math.min(lead - parts.trunkLead, steps - this.#taken)
    const isNewer =
      gained > Math.max(MISSED_STEPS, this.#tolerance) || (steps === this.#steps && lead > this.#tolerance)
    // Under `sparse`, the missed updates bring the newer trunk.
    if (isNewer && !this.#c.common.isReplicated && !this.#newer.has(expert)) this.#newer.set(expert, 0)
    if (this.#newer.has(expert) || steps === 0) return
    this.#leads.set(expert, lead)
    for (const name of this.#leads.keys()) if (this.#stepsOf(name) === 0) this.#leads.delete(name)
    if (!this.#isFinished) parts.trunkLead = Math.max(...this.#leads.values())
  }

  /** Returns the furthest expert whose trunk is due to be fetched. */
  #due(): string | undefined {
    const due = [...this.#newer].filter(([name, at]) => at <= this.#c.clock.now() && this.#stepsOf(name) > 0)
    return due.map(([name]) => name).sort((a, b) => this.#stepsOf(b) - this.#stepsOf(a))[0]
  }

  /**
   * Fetches the trunk from an expert's hosts, and adopts it if it passes the check. Otherwise returns what is wrong.
   */
  async #take(expert: string, signal: AbortSignal): Promise<string | undefined> {
    const { trainer, member, parts, telemetry } = this.#c
    const { layout } = layoutShards(trainer.layout, trainedShards(trainer.layout, []))
    const claimed = this.#stepsOf(expert)
    telemetry.record({ type: 'state', state: 'fetching', detail: `the trunk of step ${claimed}` })
    const { parameters: trunk } = await fetchShardVector(this.#c, layout, member.membership.hosts(expert), signal)
    const own = await trainer.save()
    const parameters = own.parameters.slice()
    parameters.set(trunk)
    // This peer's experts fit its own trunk best, so a higher loss alone is no evidence.
    const objection = await objectionTo(
      trainer,
      parameters,
      { own, hasOwnData: true, needsProof: false },
      signal,
    ).catch(messageOf)
    await trainer.restore(objection ? own : { ...own, parameters })
    if (objection) return objection
    this.#taken = claimed
    parts.trunkLead = Math.max(0, this.#stepsOf(expert) - own.step, claimed - own.step)
    this.#leads.set(expert, parts.trunkLead)
    this.#newer.clear()
    return undefined
  }
}
