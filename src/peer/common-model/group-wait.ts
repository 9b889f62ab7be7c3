import prettyMilliseconds from 'pretty-ms'
import { MurmurError } from '../../core/errors.ts'
import { warn } from '../../core/events/telemetry.ts'
import { LEAST_MEMBERS } from '../../exchange/secure/group-bounds.ts'
import type { FamilyComponents } from './averaged-model.ts'

/** The wait before a warning about a group that is too small, and the default wait in all, in milliseconds. */
const MS = { warning: 60_000, patience: 1_800_000 }

/** Share of its steps that a site may lose at the end without a warning. */
export const NEGLIGIBLE = 0.1

/** What a site of a secure run knows and says while too few others train. */
export class GroupWait {
  readonly patienceMs: number
  readonly #c: FamilyComponents
  #warnedAt: number | undefined

  /** @param waitTimeout the seconds to wait for a group */
  constructor(components: FamilyComponents, waitTimeout: number | undefined) {
    this.#c = components
    this.patienceMs = waitTimeout === undefined ? MS.patience : 1000 * waitTimeout
  }

  /** Whether enough sites have steps left, if those that are away return in time. */
  get mayGather(): boolean {
    const [{ clock }, { roster, pacer }] = [this.#c, this.#c.site().progress]
    // The roster also remembers sites that crashed long ago, and peers that only ever sent a heartbeat.
    const unfinished = roster.sites.filter(
      site => !site.hasFinished && !site.gone && (roster.isPresent(site) || clock.now() - site.seenAt < pacer.awayMs),
    )
    return unfinished.length + 1 >= LEAST_MEMBERS
  }

  tell({ sites, waitedMs, isEnding }: { sites: number; waitedMs: number; isEnding: boolean }): void {
    const [{ telemetry, member }, { progress }] = [this.#c, this.#c.site()]
    const away = progress.pacer.expected().map(({ peer }) => progress.roster.named(peer))
    if (isEnding && away.length > 0)
      progress.waiting.set({ reason: 'away', sites: away, waitedMs, limitMs: progress.pacer.awayMs })
    if (isEnding || sites >= LEAST_MEMBERS) return
    const more = LEAST_MEMBERS - sites
    progress.waiting.set({ reason: 'secure-group', sites: away, more, waitedMs, limitMs: this.patienceMs })
    if (this.#warnedAt === member.progress.step || waitedMs < MS.warning) return
    this.#warnedAt = member.progress.step
    const message = `Waiting up to ${prettyMilliseconds(this.patienceMs)}, as secure aggregation needs ${LEAST_MEMBERS} sites and the run has ${sites}. Invite more, or end it with \`murmur stop\``
    warn(telemetry, 'secure-group-small', message)
  }

  warnOfEnd(lastStep: number): void {
    const { plan } = this.#c.site().progress
    const advice =
      plan.isOwnLoop && plan.pace.mode === 'free' ? '. To finish together, pass total_steps= at every site' : ''
    const message = `Fewer than ${LEAST_MEMBERS} sites still train, so the run ends with its last secure mean, without this site's steps after ${lastStep}${advice}`
    warn(this.#c.telemetry, 'secure-group-ended', message)
  }

  tooSmall(sites: number): MurmurError {
    const found = sites < LEAST_MEMBERS ? `the run had only ${sites}` : 'their rounds failed'
    const message = `Secure aggregation needs ${LEAST_MEMBERS} sites, and ${found} for ${prettyMilliseconds(this.patienceMs)}. The same command resumes, and --wait-timeout sets that time`
    return new MurmurError({ code: 'TOPOLOGY_IMPOSSIBLE', message, details: { size: sites } })
  }
}
