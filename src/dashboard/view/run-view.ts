import type { RunReport } from '../../core/events/run-report.ts'
import type { Clock } from '../../core/time/clock.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import { allSitesText, reportOverview } from '../../run/records/report-overview.ts'
import { NOT_COMPARED, reportTable } from '../../run/records/report-table.ts'
import type { RunInfo } from '../api/run.ts'
import type { SwarmState } from '../api/state.ts'
import type { Source } from '../sources/source.ts'
import type { Swarm } from '../timeline/swarm-record.ts'
import type { Playback } from '../timeline/timeline.ts'
import { allLostFrom } from './presence.ts'
import { type SwarmViewContext, swarmState, viewContext } from './swarm-state.ts'

export interface RunViewComponents {
  clock: Clock
  source: Source
}

const INDEX_DEADLINE_MS = 10_000
const INDEX_LOOK_MS = 50

/** A source's state at any moment, for the server, the terminal and the metrics alike. */
export class RunView {
  readonly source: Source
  readonly #clock: Clock
  readonly #version: string
  readonly #title: string | undefined

  /** @param init the version of murmur that shows the run, and its title if that is not its specification's name */
  constructor({ clock, source }: RunViewComponents, { version, title }: { version: string; title?: string }) {
    this.source = source
    this.#clock = clock
    this.#version = version
    this.#title = title
  }

  context(): SwarmViewContext {
    return viewContext(this.source)
  }

  info(): RunInfo {
    const { source } = this
    const { timeline, provisional, specification } = source
    const { timeoutMs, thresholds } = this.context()
    const from = timeline.range?.from ?? provisional?.from ?? null
    return {
      version: this.#version,
      mode: source.live ? 'live' : 'replay',
      title: this.#title ?? specification?.name ?? source.title,
      run: source.run ?? null,
      specification: specification ?? null,
      // Without the key that it may contain: who may see the dashboard need not use the model.
      chat: source.chat === undefined ? null : new URL('/', source.chat).href,
      joinable: source.joinUrl !== undefined,
      ...(source.hasBootstrapNode && { hasBootstrapNode: true }),
      sources: source.sources(),
      from,
      to: from === null ? null : this.latest().at,
      lastActive: provisional?.lastActive ?? timeline.lastActive ?? null,
      indexed: source.indexed,
      revision: timeline.revision,
      ...(source.reopen && { reopen: source.reopen }),
      lostAfterMs: timeoutMs,
      thresholds,
      ...resultOf(this.latest().swarm, source),
      ...(source.rounds && { rounds: source.rounds }),
    }
  }

  /** The latest moment: the present for a live run, the end for one that is over. */
  latest(): { swarm: Swarm; at: number } {
    const { provisional, timeline, live, abandoned } = this.source
    const swarm = provisional?.swarm ?? timeline.head
    const end = provisional?.to ?? timeline.range?.to
    if (live || end === undefined) return { swarm, at: Math.max(this.#clock.date(), end ?? 0) }
    return { swarm, at: abandoned ? allLostFrom(swarm, end, this.context().timeoutMs) : end }
  }

  /** The state of the latest moment. */
  state(): SwarmState {
    const { swarm, at } = this.latest()
    return swarmState(swarm, at, this.context())
  }

  /**
   * The swarm at a moment, the latest without one. @throws MurmurError `TIMED_OUT` if the records up to it are not
   * indexed within ten seconds
   */
  async swarmAt(at: number | undefined, signal: AbortSignal): Promise<{ swarm: Swarm; at: number }> {
    const latest = this.latest()
    if (at === undefined || at >= latest.at) return latest
    const { timeline, provisional } = this.source
    const end = provisional?.to ?? timeline.range?.to ?? 0
    if (at >= end) return { swarm: latest.swarm, at } // nothing happened since
    return { swarm: (await this.playback(at, signal)).swarm, at }
  }

  /** Goes on from a moment of the past. @throws MurmurError `TIMED_OUT`, as `swarmAt` */
  async playback(at: number, signal: AbortSignal): Promise<Playback<unknown>> {
    await this.#untilIndexed(at, signal)
    return await this.source.timeline.playback(at, signal)
  }

  async #untilIndexed(at: number, signal: AbortSignal): Promise<void> {
    const indexed = () => this.source.provisional === undefined || (this.source.timeline.range?.to ?? 0) > at
    if (indexed()) return
    await withDeadline(this.#clock, INDEX_DEADLINE_MS, 'indexing the records up to then', signal, async until => {
      while (!indexed()) await this.#clock.sleep(INDEX_LOOK_MS, until)
    })
  }
}

/** The report of the peer that heard from most others. */
function resultOf(
  { peers }: Swarm,
  { report: stored, comparison }: Source,
): Pick<RunInfo, 'result' | 'resultDistribution'> {
  const measured = ({ sites }: RunReport): number => sites.filter(({ after }) => after).length
  const reports = [...peers.values()].flatMap(({ summary }) => summary?.report ?? [])
  const fullest = stored ?? reports.sort((a, b) => measured(b) - measured(a))[0]
  if (!fullest || measured(fullest) === 0) return {}
  const overview = reportOverview(fullest)
  const result = overview?.notable ?? reportTable(fullest)
  if (overview) result.notes.push(allSitesText(fullest))
  if (comparison) result.notes.unshift(comparison)
  else if (fullest.sites.length > 1)
    result.notes.push(`${NOT_COMPARED} \`murmur report\` shows a site's comparison, or how to make one.`)
  return { result, ...(overview && { resultDistribution: overview.distribution }) }
}
