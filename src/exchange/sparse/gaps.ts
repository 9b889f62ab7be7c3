import { countsKey, LOGS, type LogCounts, logsIn, updatesIn } from '../../core/events/log-counts.ts'
import type { Clock } from '../../core/time/clock.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import { receiveMessage, sendMessage } from '../../network/messages.ts'
import type { Channel, PeerId } from '../../network/transport.ts'
import { ExchangeRefused } from '../failure.ts'
import type { Inbox, SparseState } from './inbox.ts'
import { ask, type Holdings, holdingsSchema, type Request, rangeSchema, sendUpdate, whileMoving } from './protocol.ts'
import type { SparseComponents } from './shared-sum.ts'
import { logOf } from './update-store.ts'

const ANSWER_MS = 10_000

/** Milliseconds after which a site turns to the next partner, so that one that trickles cannot hold it. */
const FILL_MS = 60_000

/** A returning site replays updates for this long, plus the time that the whole model would take at 1 Mb/s. */
const REPLAY = { ms: 20_000, bytesPerMs: 125 }

/** What each of the sites that answered holds of the shared model. */
export type Survey = Map<PeerId, Holdings>

/**
 * Finds out which sparse updates other sites hold, and fetches those that did not come from their authors
 * (anti-entropy). Updates are numbered within *logs*, one for each session of an author, so a count per log says what a
 * site holds.
 */
export class Gaps {
  readonly #c: SparseComponents & SparseState & { inbox: Inbox }

  constructor(components: SparseComponents & SparseState & { inbox: Inbox }) {
    this.#c = components
  }

  /** Asks sites for their holdings, and leaves out those that do not answer. */
  async survey(sites: readonly PeerId[], signal: AbortSignal): Promise<Survey> {
    const { clock, run } = this.#c
    const survey: Survey = new Map()
    const askOne = (site: PeerId): Promise<Holdings> =>
      withDeadline(clock, ANSWER_MS, `the holdings of ${site}`, signal, inner =>
        ask(this.#c, site, { type: 'holdings', run }, inner, channel => receiveMessage(channel, holdingsSchema, inner)),
      )
    await Promise.allSettled(sites.map(async site => survey.set(site, await askOne(site))))
    signal.throwIfAborted()
    return survey
  }

  /** Returns the logs whose next update a site with these holdings can send to this one. */
  offered(holdings: Holdings): string[] {
    return Object.keys(holdings.kept).filter(log => continues(holdings, this.#c.sum.version, log))
  }

  /** Fetches what a site has of these logs, as far as it gets. Rejects only with the signal's reason. */
  async fill(site: PeerId, logs: readonly string[], signal: AbortSignal): Promise<void> {
    const { clock, random } = this.#c
    if (logs.length === 0) return
    // A site that runs out of time has sent what it could. The rest can be fetched later.
    await withDeadline(clock, FILL_MS, `updates from ${site}`, signal, async inner => {
      // A log that fails must not hold up the others. What is still missing can be fetched later, from any site.
      for (const log of random.shuffle([...logs]))
        await this.#fillLog(site, log, inner).catch(() => inner.throwIfAborted())
    }).catch(() => signal.throwIfAborted())
  }

  /**
   * Fetches each log once, from all sites at a time, and gives up on those that are silent. The authors' feeds bring the rest.
   * @returns the sites that send so slowly that fetching the model is faster
   */
  async fillFromAll(survey: Survey, signal: AbortSignal): Promise<PeerId[]> {
    const { clock, sum } = this.#c
    const claimed = new Set<string>()
    const sending = new Set(survey.keys())
    const end = clock.now() + REPLAY.ms + sum.values.byteLength / REPLAY.bytesPerMs
    const fetchFrom = async (site: PeerId, holdings: Holdings, inner: AbortSignal): Promise<void> => {
      for (const log of this.offered(holdings)) {
        if (claimed.has(log)) continue
        claimed.add(log)
        await this.fill(site, [log], inner)
      }
      sending.delete(site)
    }
    const untilSilentOrLate: Clock['sleep'] = async (ms, inner) => {
      for (let before = -1; updatesIn(sum.version) > before && clock.now() < end; await clock.sleep(ms, inner))
        before = updatesIn(sum.version)
    }
    // Silence or lateness ends the replay with an error, which is expected: the result names the slow sites.
    await withDeadline({ sleep: untilSilentOrLate }, ANSWER_MS / 2, 'the missed updates', signal, inner =>
      Promise.all([...survey].map(([site, holdings]) => fetchFrom(site, holdings, inner))),
    ).catch(() => signal.throwIfAborted())
    return clock.now() < end ? [] : [...sending]
  }

  /** Sends a site the updates of one log that it lacks. */
  async answerFill(channel: Channel, { log, from }: Request<'fill'>, signal: AbortSignal): Promise<void> {
    const { sum, traffic } = this.#c
    const end = sum.count(log)
    const tally = traffic.open('initiator', channel)
    for (let number = from; number < end; number++) {
      const update = sum.store.get(log, number)
      if (!update) throw new ExchangeRefused('too-stale')
      const { author, session } = update.log
      await whileMoving(this.#c, channel, signal, async inner => {
        if (number === from) await sendMessage(channel, { author, session, count: end - from }, inner)
        await sendUpdate(channel, update, inner)
      })
      tally.count(update)
      await this.#c.clock.turn()
    }
    tally.end('ok')
  }

  #fillLog(site: PeerId, id: string, signal: AbortSignal): Promise<void> {
    const { sum, inbox, run } = this.#c
    const from = sum.count(id)
    return ask(this.#c, site, { type: 'fill', run, log: id, from }, signal, async channel => {
      const range = await whileMoving(this.#c, channel, signal, inner => receiveMessage(channel, rangeSchema, inner))
      const log = logOf(range)
      if (log.id !== id) throw new ExchangeRefused('mismatch')
      await inbox.receive(channel, { log, from, count: range.count }, signal)
    })
  }
}

/**
 * Groups sites by the version that stored updates can take them to. More than one group is a fork.
 * @returns the largest group first, then the one that has trained most
 */
export function branchesOf(survey: Survey): PeerId[][] {
  const sites = [...survey.keys()].sort()
  const groups = Map.groupBy(sites, site => countsKey(reachable(survey.get(site)!, [...survey.values()])))
  const most = (group: PeerId[], measure: (holdings: Holdings) => number): number =>
    Math.max(...group.map(site => measure(survey.get(site)!)))
  const steps = ({ step }: Holdings): number => step
  return [...groups.values()].sort(
    (a, b) => b.length - a.length || most(b, updatesIn) - most(a, updatesIn) || most(b, steps) - most(a, steps),
  )
}

/** Returns the version that a site can reach by fetching the updates that these sites store. */
function reachable({ base, counts, retired }: LogCounts, sites: readonly Holdings[]): LogCounts {
  const version = { base, retired, counts: { ...counts } }
  for (const log of new Set(sites.flatMap(({ kept }) => Object.keys(kept)))) {
    const source = (): Holdings | undefined => sites.find(site => continues(site, version, log))
    for (let site = source(); site; site = source()) version.counts[log] = site.counts[log]!
  }
  return version
}

/** Whether `source` still stores the update of this log that comes next after version `own`. */
function continues(source: Holdings, own: LogCounts, log: string): boolean {
  const { base, counts, retired } = own
  // A source that has missed so many restarts may offer a log that is retired here.
  if (retired && !counts[log] && logsIn(own) - logsIn(source) >= LOGS.offered) return false
  const lacking = (source.counts[log] ?? 0) - (counts[log] ?? 0)
  return source.base === base && lacking > 0 && lacking <= (source.kept[log] ?? 0)
}
