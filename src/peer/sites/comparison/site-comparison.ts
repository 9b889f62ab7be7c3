import type { PeerTrainer } from '../../../compute/trainer/trainer.ts'
import { type Telemetry, warn } from '../../../core/events/telemetry.ts'
import type { Clock } from '../../../core/time/clock.ts'
import type { PeerId, Transport } from '../../../network/transport.ts'
import { DEFAULT_TOLERANCE } from '../../../run/specification/sites.ts'
import type { Disclosure } from '../../disclosure/disclosure.ts'
import { rulesOf } from '../../member/rules.ts'
import type { SwarmMember, SwarmMemberInit } from '../../member/swarm-member.ts'
import {
  type Difference,
  isLeftOut,
  type LoopNotes,
  OPENING_STEPS,
  OwnReadings,
  type Reading,
  type Vitals,
} from '../../member/vitals.ts'
import type { Roster, Site } from '../roster.ts'
import type { SiteReports } from '../site-reports.ts'
import { Concerns } from './concerns.ts'
import { differenceText, findDifference, hasEnded, mayBeLeftOut } from './difference.ts'
import { FrozenTensors } from './frozen-tensors.ts'
import { StopVote } from './stop-vote.ts'

/** The number of skipped updates in a row that loss scaling does not explain: it halves a scale of 2^16 with each. */
const LONG_SERIES = 20

/** The longest time, in milliseconds, for which a site withholds its work while the others' first steps are missing. */
const DOUBT_MS = 120_000

/**
 * The steps before a left-out site may try again, doubled at each try, unless it differed in its learning rate. The
 * wait is needed because gradients also shrink as the site fits its data.
 */
const RETRY_STEPS = 60

/** The members that a trainer has only if it is a user's own loop. A built-in trainer follows the run's settings. */
interface Loop {
  /** The readings of the loop's latest step. */
  readonly readings: readonly Reading[]
  readonly notes: LoopNotes
  recover(): Promise<void>
  onNotes: (() => void) | undefined
  /** Makes the peer replace its parameters by the common model. */
  discard(cause: 'readmission'): void
}

interface ComparisonComponents {
  trainer: PeerTrainer & Partial<Loop>
  transport: Pick<Transport, 'id'>
  clock: Clock
  telemetry: Telemetry
  member: SwarmMember
  roster: Roster
  reports: SiteReports
  disclosure: Disclosure
  /** Called when all sites have asked to stop, perhaps more than once. */
  onStopAgreed(): void
}

/**
 * Finds honest mistakes in a site's setup, such as a wrong learning rate or unscaled inputs. Each site compares the
 * readings of its own training with the others', and withdraws from averaging if it is the odd one out.
 */
export class SiteComparison {
  /** Whether this site's setup is like the others'. A built-in trainer's is the run's, and a loop's has to be compared. */
  isAlike: boolean
  readonly concerns: Concerns
  readonly frozen: FrozenTensors
  readonly stopVote: StopVote
  readonly #c: ComparisonComponents
  readonly #init: SwarmMemberInit
  #own = new OwnReadings()
  /** The sites whose difference the user has been warned of, and whether that warning said they are left out. */
  readonly #told = new WeakMap<Site, boolean>()
  /** The sites that have been sent this site's latest finding. */
  #informed: WeakSet<Site> | undefined
  #retry = { steps: 0, count: 0 }
  #difference: Difference | undefined
  #steps = 0
  #doubtedAt: number | undefined
  #isOver = false

  constructor(components: ComparisonComponents, init: SwarmMemberInit) {
    this.#c = components
    this.#init = init
    const { trainer, transport, roster } = components
    this.concerns = new Concerns({ ...components, self: transport.id, broadcast: () => this.#broadcast() })
    this.frozen = new FrozenTensors({ ...components, own: () => trainer.notes?.fingerprint })
    this.stopVote = new StopVote(roster, components.onStopAgreed)
    this.isAlike = !trainer.readings
    if (trainer.notes) trainer.onNotes = () => this.#onNotes()
    const { optimizer, model } = init.specification
    // The built-in trainer reports its learning rate too, because PEFT loops may join its run and compare with it.
    if (!components.trainer.readings && model.kind === 'adapter' && optimizer.kind === 'adamw')
      this.#own.add(
        [{ measure: 'rate', of: 'Adam', value: optimizer.learningRate, ceiling: optimizer.learningRate }],
        1,
      )
  }

  /** This site's readings and findings, as far as it may send them to others. */
  get vitals(): Vitals | undefined {
    const { trainer, disclosure } = this.#c
    const { fingerprint, wantsToStop } = trainer.notes ?? {}
    const [readings, concerns] = [this.#own.all, this.concerns.own]
    const steps = trainer.readings ? this.#steps : OPENING_STEPS
    return disclosure.vitals({ steps, readings, difference: this.#difference, fingerprint, wantsToStop, concerns })
  }

  /** Advice on the first site that differs, this one included; or else on frozen tensors or another concern. */
  get remedy(): string | undefined {
    const { roster } = this.#c
    const found = [
      { name: this.#name, difference: this.#difference },
      ...roster.sites.map(({ peer, report }) => ({ ...roster.named(peer), difference: report?.vitals?.difference })),
    ].sort((a, b) => a.name.localeCompare(b.name, 'en'))
    const first = found.find(({ difference }) => difference?.isLeftOut) ?? found.find(({ difference }) => difference)
    const text = first ? differenceText(first.name, first.difference!) : (this.frozen.remedy ?? this.concerns.remedy)
    return text && `${text}.`
  }

  onStep(loss: number): void {
    const { trainer, reports, member, disclosure } = this.#c
    if (trainer.notes?.wantsToStop) this.stopVote.count()
    const skipped = trainer.notes?.skippedInARow ?? 0
    this.concerns.set('skips', skipped >= LONG_SERIES)
    // A skipped update has no readings, and must not use up the first steps, by which the site is judged.
    if (skipped > 0 && skipped < LONG_SERIES) return
    if (member.isLeftOut) this.#considerReturn()
    if (!trainer.readings || member.isLeftOut) return
    if (this.#difference?.isLeftOut) this.#beginAgain()
    const isSecure = rulesOf(this.#init.specification).isMasked
    const isOpening = this.#steps < OPENING_STEPS
    const isDoubted = this.#doubtedAt !== undefined
    if (!isOpening && !isDoubted && trainer.readings.length === 0) return
    // A finding is sent with its ratio, which would give a withheld reading away.
    const comparesAll = !isSecure && disclosure.allows('statistics')
    const readings = trainer.readings.filter(({ measure }) => comparesAll || measure === 'rate')
    // A fast site retains its first readings until slow sites have theirs.
    if (isOpening || !this.isHeld()) this.#own.add(readings, loss)
    if (isOpening) this.#steps++
    this.#judge()
    reports.publish()
  }

  onReport(peer: PeerId): void {
    const { roster, telemetry, trainer } = this.#c
    const site = roster.get(peer)
    if (!site) return
    const difference = site.report?.vitals?.difference
    if (difference && !this.#told.get(site) && this.#told.get(site) !== difference.isLeftOut) {
      this.#told.set(site, difference.isLeftOut)
      warn(telemetry, 'site-differs', differenceText(roster.named(peer).name, difference))
    }
    this.concerns.onReport(site)
    this.frozen.onReport(site)
    if (trainer.notes?.wantsToStop) this.stopVote.count()
    this.#inform()
    this.#judge()
  }

  /** Decides from what is known, since the final model cannot wait. Call it after the last step. */
  onFinished(): void {
    this.#doubtedAt = -Infinity
    this.#judge()
    this.#isOver = true
    this.#steps = OPENING_STEPS
  }

  get #name(): string {
    return this.#c.roster.named(this.#c.transport.id).name
  }

  /** Whether a site may withdraw from averaging. Averaging rounds need all their members. */
  get #canWithdraw(): boolean {
    return rulesOf(this.#init.specification).allowsWithdrawal && this.#init.averager === undefined
  }

  #onNotes(): void {
    const { hasReloaded = false, wantsToStop } = this.#c.trainer.notes!
    this.concerns.set('reload', hasReloaded)
    if (!wantsToStop) return
    this.#broadcast()
    this.stopVote.count()
  }

  /** Asks for the common model, so that a left-out site counts again, once its difference is over. */
  #considerReturn(): void {
    const { trainer } = this.#c
    const [difference, retry] = [this.#difference, this.#retry]
    if (!difference || !trainer.recover) return
    const isCertain = difference.measure === 'rate' && retry.count === 0
    if (++retry.steps < RETRY_STEPS * 2 ** retry.count && !isCertain) return
    const others = this.#others().map(({ readings }) => readings)
    if (!hasEnded(difference, trainer.readings ?? [], others, this.#tolerance)) return
    this.#retry = { steps: 0, count: retry.count + 1 }
    trainer.discard?.('readmission')
  }

  /** Forgets the site's readings when it has the common model again, so that it is judged like a newcomer. */
  #beginAgain(): void {
    this.#own = new OwnReadings()
    this.#steps = 0
    this.#difference = this.#doubtedAt = undefined
    this.#c.telemetry.record({
      type: 'state',
      state: 'training',
      detail: 'agrees with the other sites, and counts again',
    })
    this.#broadcast()
  }

  get #tolerance(): number {
    return this.#init.specification.sites?.tolerance ?? DEFAULT_TOLERANCE
  }

  /** Whether this site must withhold its work for now, because it may yet be left out. */
  isHeld(): boolean {
    const { trainer, clock } = this.#c
    if (!trainer.readings || this.#isOver || !this.#canWithdraw) return false
    // The loop's first step changes the model before it is reported.
    if (this.#steps === 0 || this.#difference?.isLeftOut) return this.#others().length > 1
    return clock.now() < (this.#doubtedAt ?? -Infinity) + DOUBT_MS
  }

  /** Returns the vitals of the other sites that count. One that reports none, such as a keeper, has no say. */
  #others(): Vitals[] {
    return this.#c.roster
      .followed()
      .filter(site => !isLeftOut(site))
      .flatMap(({ report }) => (report ? (report.vitals ?? []) : { steps: 0, readings: [] }))
  }

  #judge(): void {
    const { trainer, clock } = this.#c
    if (!trainer.readings || this.#isOver) return
    if (this.#difference?.isLeftOut) return
    const tolerance = this.#tolerance
    const [own, others] = [this.#own.all, this.#others()]
    const readings = others.map(other => other.readings)
    const unheard = others.filter(({ steps }) => steps === 0).length
    const found = findDifference(own, readings, tolerance)
    this.isAlike = own.length > 0 && others.length > 0 && !found && !this.#difference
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
    const { member, telemetry } = this.#c
    if (this.#difference && !difference.isLeftOut) return
    this.#difference = difference
    warn(telemetry, 'site-differs', differenceText(this.#name, difference))
    if (difference.isLeftOut) member.withdraw()
    this.#broadcast()
  }

  #broadcast(): void {
    this.#c.reports.publish()
    if (this.#c.roster.isLarge) void this.#c.reports.broadcast()
    else this.#informed = new WeakSet()
    this.#inform()
  }

  /**
   * Sends this site's latest finding to each site that has not had it. Among more than nine sites, only some follow
   * this one's reports.
   */
  #inform(): void {
    const { roster, reports } = this.#c
    const informed = this.#informed
    if (!informed || roster.isLarge) return
    for (const site of roster.sites.filter(each => roster.isPresent(each) && !informed.has(each))) {
      informed.add(site)
      void reports.exchangeReports(site.peer, new AbortController().signal)
    }
  }
}
