import { discard } from '../../core/debug-log.ts'
import type { Clock } from '../../core/time/clock.ts'
import { Condition } from '../../core/time/condition.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import { parseJson, receiveMessage, sendMessage } from '../../network/messages.ts'
import { Quota } from '../../network/quota.ts'
import { longRequest } from '../../network/request.ts'
import type { Channel, PeerId, Transport } from '../../network/transport.ts'
import { SITE_PROTOCOL, SITE_TOPIC, type SiteReport, siteReport } from '../member/site-report.ts'

/** The least and most milliseconds between two reports on a stream, and those until a broken stream is opened again. */
const MS = { least: 10, most: 5000, retry: 500 }

/** Fields that every message holds, so that it is a valid report by itself. */
const ALWAYS_SENT = ['version', 'plan', 'progress']

interface SiteReportsComponents {
  transport: Transport
  clock: Clock
  run: string
  own(): SiteReport
  isFull?(): boolean
  claimFor?(peer: PeerId): SiteReport['model']
  onReport(peer: PeerId, report: SiteReport): void
}

/**
 * Carries site reports, in which sites tell each other their progress, on direct streams. Heartbeats would be too slow:
 * a fast site makes hundreds of steps between two.
 */
export class SiteReports {
  readonly #c: SiteReportsComponents
  readonly #changed: Condition
  readonly #quota: Quota
  readonly #stopped = new AbortController()
  readonly #followed = new Map<PeerId, AbortController>()
  /** The stream to each site that follows this one. A new stream ends the former. */
  readonly #followers = new Map<PeerId, Channel>()
  #edition = 0
  #subscribed: Promise<void> | undefined

  constructor(components: SiteReportsComponents) {
    this.#c = components
    this.#changed = new Condition(components.clock)
    this.#quota = new Quota(components.clock, { most: 20, ms: 1000 })
  }

  async start(): Promise<void> {
    await this.#c.transport.handle(SITE_PROTOCOL.id, (channel, signal) =>
      this.#answer(channel, AbortSignal.any([signal, this.#stopped.signal])),
    )
  }

  stop(): void {
    this.follow([])
    this.#stopped.abort('stopped')
  }

  /** Sends this site's report to its followers. */
  publish(): void {
    this.#edition++
    this.#changed.notifyAll()
  }

  /** In a large swarm: sends this site's report to all, through gossipsub. That is for rare news, such as its result. Never rejects. */
  async broadcast(): Promise<void> {
    const data = new TextEncoder().encode(JSON.stringify(this.#c.own()))
    // A lost broadcast does no harm, because sites that need the report ask for it.
    await this.#c.transport.publish(this.#topic, data).catch(() => {})
  }

  hearBroadcasts(): Promise<void> {
    this.#subscribed ??= this.#c.transport.subscribe(this.#topic, (peer, data) => {
      if (!this.#quota.admits(peer)) return 'ignore'
      const { data: report } = siteReport.safeParse(parseJson(data))
      // A followed site's stream may have brought a later report already.
      if (report && !this.#stopped.signal.aborted && (report.result || !this.#followed.has(peer)))
        this.#c.onReport(peer, report)
      return report ? 'accept' : 'reject'
    })
    return this.#subscribed
  }

  get #topic(): string {
    return SITE_TOPIC.idIn(this.#c.run)
  }

  /** Asks a member whether the run has no room for this site. */
  async isFull(peer: PeerId, signal: AbortSignal): Promise<boolean> {
    return (await this.#ask(peer, 'swap', signal))?.isFull === true
  }

  /** Starts to receive the reports of these sites, and stops receiving those of any others. */
  follow(peers: readonly PeerId[]): void {
    if (this.#stopped.signal.aborted) return
    for (const [peer, following] of this.#followed) {
      if (peers.includes(peer)) continue
      following.abort('no longer followed')
      this.#followed.delete(peer)
    }
    for (const peer of peers.filter(each => !this.#followed.has(each))) {
      const following = new AbortController()
      this.#followed.set(peer, following)
      // This rejects only when the site is not followed any more.
      this.#followContinually(peer, following.signal).catch(discard('following a site'))
    }
  }

  /** Sends one report and receives one. @returns false if the site did not answer */
  async exchangeReports(peer: PeerId, signal: AbortSignal): Promise<boolean> {
    return (await this.#ask(peer, 'swap', signal)) !== undefined
  }

  /**
   * Works like `exchangeReports`, but both reports include a claim about the model. Returns the other site's report.
   */
  compare(peer: PeerId, signal: AbortSignal): Promise<SiteReport | undefined> {
    return this.#ask(peer, 'compare', signal)
  }

  #reportFor(peer: PeerId, compares: boolean): SiteReport {
    return compares ? { ...this.#c.own(), model: this.#c.claimFor?.(peer) } : this.#c.own()
  }

  async #followContinually(peer: PeerId, signal: AbortSignal): Promise<never> {
    for (let failures = 0; ; ) {
      failures = (await this.#ask(peer, 'follow', signal)) ? 0 : failures + 1
      await this.#c.clock.sleep(Math.min(MS.most, MS.retry * 2 ** failures), signal)
    }
  }

  /** Sends this site's report, and returns the last one that came back; undefined if none did. Never rejects. */
  async #ask(
    peer: PeerId,
    purpose: 'swap' | 'compare' | 'follow',
    signal: AbortSignal,
  ): Promise<SiteReport | undefined> {
    const { clock, run, onReport } = this.#c
    const follow = purpose === 'follow'
    let answer: SiteReport | undefined
    await longRequest(this.#c, SITE_PROTOCOL, { peer }, signal, async channel => {
      const own = this.#reportFor(peer, purpose === 'compare')
      await this.#soon(signal, inner => sendMessage(channel, { run, follow, report: own }, inner))
      for (let last: [string, unknown][] = []; ; ) {
        const { same, ...changed } = await this.#soon(signal, inner =>
          receiveMessage(channel, SITE_PROTOCOL.schemas.answer, inner),
        )
        const report = { ...Object.fromEntries(last.filter(([field]) => same?.includes(field))), ...changed }
        last = Object.entries(report)
        onReport(peer, report)
        answer = report
        if (!follow) return
        // This pause makes a flood of reports fill only the sender's buffers.
        await clock.sleep(MS.least / 2, signal)
      }
      // A broken stream needs no handling here, because membership finds out whether the site is gone.
    }).catch(() => {})
    return answer
  }

  async #answer(channel: Channel, signal: AbortSignal): Promise<void> {
    const { clock, run, onReport } = this.#c
    const { peer } = channel
    if (!this.#quota.admits(peer)) return
    const asked = await this.#soon(signal, inner => receiveMessage(channel, SITE_PROTOCOL.schemas.question, inner))
    if (asked.run !== run) return
    onReport(peer, asked.report)
    const full = !asked.follow && !asked.report.progress && this.#c.isFull?.() && { isFull: true }
    const own = (): SiteReport => ({
      ...this.#reportFor(peer, !asked.follow && asked.report.model !== undefined),
      ...full,
    })
    const encode = deltaEncoder()
    const send = (): Promise<void> => this.#soon(signal, inner => sendMessage(channel, encode(own()), inner))
    if (!asked.follow) return await send()
    this.#followers.set(peer, channel)
    try {
      while (this.#followers.get(peer) === channel) {
        const edition = this.#edition
        await send()
        await clock.sleep(MS.least, signal)
        if (edition === this.#edition) await this.#changed.wait(MS.most, signal)
      }
    } finally {
      if (this.#followers.get(peer) === channel) this.#followers.delete(peer)
    }
  }

  #soon<T>(signal: AbortSignal, task: (signal: AbortSignal) => Promise<T>): Promise<T> {
    return withDeadline(this.#c.clock, SITE_PROTOCOL.deadlineMs, 'a site report', signal, task)
  }
}

/** Returns an encoder that leaves out the fields that are the same as in the last report. Use one for each stream. */
function deltaEncoder(): (report: SiteReport) => object {
  let last = new Map<string, string>()
  return report => {
    const fields = Object.entries(report).filter(([, value]) => value !== undefined)
    const texts = new Map(fields.map(([field, value]) => [field, JSON.stringify(value)]))
    const same = [...texts.keys()].filter(field => !ALWAYS_SENT.includes(field) && texts.get(field) === last.get(field))
    last = texts
    return same.length > 0 ? { ...Object.fromEntries(fields.filter(([field]) => !same.includes(field))), same } : report
  }
}
