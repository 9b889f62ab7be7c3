import { warn } from '../../../core/events/telemetry.ts'
import { isExpert } from '../../../core/model/shard-layout.ts'
import type { RunProgress } from '../../progress/run-progress.ts'
import { heirsOf } from '../../transfer/hand-over.ts'
import type { SplitComponents } from './split-components.ts'

/** The number of heartbeats after which the same members are asked again. */
const SURVEY_HEARTBEATS = 15

/** The number of members that are asked, in addition to the likely holders of each shard. */
const MOST_ASKED = 32

type WatchComponents = SplitComponents & Pick<RunProgress, 'plan' | 'roster' | 'reports' | 'waiting' | 'onLagging'>

/**
 * Notices a stage, slice or expert that has lost its last host, finds out who has a copy, and tells the user whom the
 * run waits for.
 */
export class ShardWatch {
  /** Whether training has to wait for an absent host. */
  isHeld = false
  readonly #c: WatchComponents
  readonly #said = new Map<string, string>()
  #surveyed = { subject: '', at: -Infinity }
  #heldSince: number | undefined

  constructor(components: WatchComponents) {
    this.#c = components
  }

  /** Watches until the signal fires, and then rejects with its reason. */
  async run(signal: AbortSignal): Promise<never> {
    const { clock, parts, member, roster, onLagging, specification } = this.#c
    const { interval, timeout } = specification.heartbeat
    // After a restart, a host that this peer remembers may just not have been heard yet.
    const heardAt = clock.now() + 1000 * timeout
    const isGone = (name: string): boolean =>
      clock.now() >= heardAt || roster.get(parts.known(name).host!.peer)?.status !== undefined
    try {
      for (;;) {
        await clock.sleep(500 * interval, signal)
        if (!member.life.isReady) continue
        const lost = this.#unhosted().filter(isGone)
        await this.#surveyIfDue(
          parts.names.filter(name => lost.includes(name) || parts.orders(name) > 0),
          signal,
        )
        const unhosted = this.#unhosted().filter(name => lost.includes(name))
        // The other experts can train on without a lost one, unless it has trained values of which no recent copy
        // exists.
        this.tell(
          unhosted,
          unhosted.filter(name => !isExpert(name) || (parts.proven.has(name) && !parts.isAvailable(name))),
        )
        if (parts.names.some(name => (parts.own(name)?.version ?? Infinity) < parts.known(name).version))
          onLagging('behind')
      }
    } finally {
      this.tell([], [])
    }
  }

  /** Exchanges claims with the members that may hold these shards. Never rejects. */
  async survey(names: readonly string[], signal: AbortSignal): Promise<void> {
    const {
      member: { membership },
      reports,
      parts,
    } = this.#c
    const likely = names.flatMap(name => [
      ...membership.hosts(name).slice(0, 2),
      ...heirsOf(membership, name, parts.names),
    ])
    const any = membership
      .peers()
      .slice(0, MOST_ASKED)
      .map(({ peer }) => peer)
    await Promise.all(Array.from(new Set([...likely, ...any]), peer => reports.exchangeReports(peer, signal)))
  }

  /**
   * Warns of shards without a host, once for each change, and updates `isHeld`.
   * @param awaited the unhosted shards without which this peer does not train
   */
  tell(unhosted: readonly string[], awaited: readonly string[]): void {
    const { telemetry, parts, waiting, clock } = this.#c
    for (const name of this.#said.keys()) if (!unhosted.includes(name)) this.#said.delete(name)
    for (const name of unhosted) {
      const message = this.#describe(name, awaited.includes(name))
      if (message === this.#said.get(name)) continue
      warn(telemetry, 'part-unhosted', message)
      telemetry.record({ type: 'shard-copy', shard: name, holder: parts.holders(name)[0]?.peer ?? null })
      this.#said.set(name, message)
    }
    if (awaited.length === 0 && !this.isHeld) return
    this.isHeld = awaited.length > 0
    this.#heldSince = this.isHeld ? (this.#heldSince ?? clock.now()) : undefined
    const hosts = awaited.flatMap(name => parts.known(name).host ?? [])
    const sites = [...new Map(hosts.map(host => [host.peer, host])).values()]
    waiting.set(sites.length > 0 ? { reason: 'away', sites, waitedMs: clock.now() - this.#heldSince! } : undefined)
  }

  /** Returns the shards that have lost their last host, and have steps left to make. */
  #unhosted(): string[] {
    const { parts, member, roster, plan } = this.#c
    return parts.names.filter(name => {
      const { host, steps } = parts.known(name)
      if (!host || steps === 0 || parts.own(name) || member.membership.hosts(name).length > 0) return false
      const isDone = roster.get(host.peer)?.hasFinished || (isExpert(name) && steps >= (plan.steps ?? Infinity))
      const status = member.membership.get(host.peer)
      return !isDone && !(status?.state === 'joining' && status.shards.includes(name))
    })
  }

  async #surveyIfDue(names: readonly string[], signal: AbortSignal): Promise<void> {
    const { clock, member, specification } = this.#c
    const subject = names.length > 0 ? [...names, ...member.established()].join() : ''
    const isOld = clock.now() - this.#surveyed.at >= 1000 * SURVEY_HEARTBEATS * specification.heartbeat.interval
    if (subject === this.#surveyed.subject && !isOld) return
    this.#surveyed = { subject, at: clock.now() }
    if (names.length > 0) await this.survey(names, signal)
  }

  #describe(name: string, isAwaited: boolean): string {
    const { parts, roster } = this.#c
    const host = parts.known(name).host?.name ?? 'its last host'
    const [copy] = parts.holders(name)
    const away = `${name} has no host while ${host} is away`
    const start = `start ${host} again, or another peer with --host ${name}`
    if (copy) return `${away}. ${roster.named(copy.peer).name} has a copy of step ${copy.steps}: ${start}`
    if (parts.mayReset(name)) return `${away}. The organizer has ordered a reset: ${start}`
    if (!isAwaited) return `${away}: start ${host} again`
    return `${away}, and no member has a recent copy, so the run waits for ${host}. If it is gone for good, the organizer can give up that training with \`murmur reset ${name}\``
  }
}
