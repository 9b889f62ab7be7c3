import type { PeerTrainer } from '../../compute/trainer/trainer.ts'
import type { Clock } from '../../core/clock.ts'
import { traitsOf } from '../../core/combinations/algorithms.ts'
import { type Telemetry, warn } from '../../core/telemetry.ts'
import type { PeerId, Transport } from '../../network/transport.ts'
import type { Roster, Site } from '../progress/roster.ts'
import type { SiteReports } from '../progress/site-reports.ts'
import { DEFAULT_TOLERANCE } from '../specification/sites.ts'
import type { SwarmMember, SwarmMemberInit } from '../swarm-member.ts'
import { differenceText, findDifference, mayBeLeftOut } from './difference.ts'
import {
  type Difference,
  followsLoss,
  isLeftOut,
  OPENING_STEPS,
  OwnReadings,
  type Reading,
  type Vitals,
} from './vitals.ts'

/** Milliseconds for which a site keeps its work to itself while the others' first steps are missing. */
const DOUBT_MS = 120_000

interface ComparisonComponents {
  /** Only a user's own loop has `readings`, those of its latest step. A built-in trainer has the run's settings. */
  trainer: PeerTrainer & { readonly readings?: readonly Reading[] }
  transport: Pick<Transport, 'id'>
  clock: Clock
  telemetry: Telemetry
  member: SwarmMember
  roster: Roster
  reports: SiteReports
}

/** Finds honest mistakes: each site compares its own training with the others', and withdraws if it is the odd one. */
export class SiteComparison {
  readonly #c: ComparisonComponents
  readonly #init: SwarmMemberInit
  readonly #own = new OwnReadings()
  /** The sites of which the user has been told, and whether as left out. */
  readonly #told = new WeakMap<Site, boolean>()
  /** Those that have been sent this site's finding. */
  readonly #informed = new WeakSet<Site>()
  #difference: Difference | undefined
  #steps = 0
  #doubtedAt: number | undefined
  #withholdsLoss = true
  #isOver = false

  constructor(components: ComparisonComponents, init: SwarmMemberInit) {
    this.#c = components
    this.#init = init
    components.member.averaging.isHeld = () => this.#isHeld()
    const { optimizer, model } = init.specification
    // PEFT loops may join its run.
    if (!components.trainer.readings && model.kind === 'adapter' && optimizer.kind === 'adamw')
      this.#own.add(
        [{ measure: 'rate', of: 'Adam', value: optimizer.learningRate, ceiling: optimizer.learningRate }],
        1,
      )
  }

  /** What may leave this site. */
  get vitals(): Vitals | undefined {
    const readings = this.#own.all.filter(reading => !(this.#withholdsLoss && followsLoss(reading)))
    if (this.#c.trainer.readings) return { steps: this.#steps, readings, difference: this.#difference }
    return readings.length > 0 ? { steps: OPENING_STEPS, readings } : undefined
  }

  /** What to do about the first site that differs, this one included. */
  get remedy(): string | undefined {
    const { roster } = this.#c
    const found = [
      { name: this.#name, difference: this.#difference },
      ...roster.sites.map(({ peer, report }) => ({ ...roster.named(peer), difference: report?.vitals?.difference })),
    ].sort((a, b) => a.name.localeCompare(b.name, 'en'))
    const first = found.find(({ difference }) => difference?.isLeftOut) ?? found.find(({ difference }) => difference)
    return first && `${differenceText(first.name, first.difference!)}.`
  }

  onStep(loss: number, withholdsLoss: boolean): void {
    const { trainer, reports, member } = this.#c
    if (!trainer.readings || member.isLeftOut) return
    const { averaging } = this.#init.specification
    const isSecure = 'secure' in averaging && averaging.secure
    const isOpening = this.#steps < OPENING_STEPS
    const isDoubted = this.#doubtedAt !== undefined
    if (!isOpening && !isDoubted && trainer.readings.length === 0) return
    this.#withholdsLoss = withholdsLoss
    const readings = trainer.readings.filter(({ measure }) => !isSecure || measure === 'rate')
    // A fast site keeps its first readings until slow ones have theirs.
    if (isOpening || !this.#isHeld()) this.#own.add(readings, loss)
    if (isOpening) this.#steps++
    this.#judge()
    reports.publish()
  }

  onReport(peer: PeerId): void {
    const { roster, telemetry } = this.#c
    const site = roster.get(peer)
    const difference = site?.report?.vitals?.difference
    if (site && difference && !this.#told.get(site) && this.#told.get(site) !== difference.isLeftOut) {
      this.#told.set(site, difference.isLeftOut)
      warn(telemetry, 'site-differs', differenceText(roster.named(peer).name, difference))
    }
    this.#judge()
  }

  /** Decides by what is known, since the final model cannot wait. */
  onFinished(): void {
    this.#doubtedAt = -Infinity
    this.#judge()
    this.#isOver = true
    this.#steps = OPENING_STEPS
  }

  get #name(): string {
    return this.#c.roster.named(this.#c.transport.id).name
  }

  /** Rounds need all their members. */
  get #canWithdraw(): boolean {
    const { weights, synchronous } = traitsOf(this.#init.specification.averaging)
    return weights === true && !synchronous && this.#init.averager === undefined
  }

  #isHeld(): boolean {
    const { trainer, clock } = this.#c
    if (!trainer.readings || this.#isOver || !this.#canWithdraw) return false
    // The loop's first step changes the model before it is reported.
    if (this.#steps === 0) return this.#others().length > 1
    return clock.now() < (this.#doubtedAt ?? -Infinity) + DOUBT_MS
  }

  /** A site of an earlier release reports no vitals, and has no say. */
  #others(): Vitals[] {
    return this.#c.roster
      .followed()
      .filter(site => !isLeftOut(site))
      .flatMap(({ report }) => (report ? (report.vitals ?? []) : { steps: 0, readings: [] }))
  }

  #judge(): void {
    const { trainer, member, clock } = this.#c
    if (!trainer.readings || this.#isOver) return
    if (this.#difference) this.#inform()
    if (member.isLeftOut) return
    const tolerance = this.#init.specification.sites?.tolerance ?? DEFAULT_TOLERANCE
    const [own, others] = [this.#own.all, this.#others()]
    const readings = others.map(other => other.readings)
    const unheard = others.filter(({ steps }) => steps === 0).length
    const found = findDifference(own, readings, tolerance)
    member.averaging.isAlike = own.length > 0 && others.length > 0 && !found && !this.#difference
    // One batch may be unusual, so a finding waits for several of each site.
    const isEarly = this.#steps < OPENING_STEPS || others.some(({ steps }) => steps < OPENING_STEPS)
    const isDoubted = isEarly && (found !== undefined || mayBeLeftOut(own, readings, { tolerance, unheard }))
    this.#doubtedAt = isDoubted ? (this.#doubtedAt ?? clock.now()) : undefined
    const isCertain = found?.measure === 'rate' && unheard === 0
    if (found && (isCertain || clock.now() >= (this.#doubtedAt ?? -Infinity) + DOUBT_MS))
      this.#announce({ ...found, isLeftOut: found.isLeftOut && this.#canWithdraw })
    // The other side has mended its setup, or has been left out.
    if (!found && this.#difference?.measure === 'rate' && others.length > 0 && !isEarly) this.#difference = undefined
  }

  #announce(difference: Difference): void {
    const { member, telemetry, reports } = this.#c
    if (this.#difference && !difference.isLeftOut) return
    this.#difference = difference
    warn(telemetry, 'site-differs', differenceText(this.#name, difference))
    if (difference.isLeftOut) member.withdraw()
    reports.publish()
    this.#inform()
  }

  /** In a large swarm, few sites follow this one's reports. */
  #inform(): void {
    const { roster, reports, member } = this.#c
    if (!member.isLeftOut) return
    for (const site of roster.sites.filter(each => roster.isPresent(each) && !this.#informed.has(each))) {
      this.#informed.add(site)
      void reports.swap(site.peer, new AbortController().signal)
    }
  }
}
