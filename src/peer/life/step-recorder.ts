import type { StepReport } from '../../compute/trainer/trainer.ts'
import { median } from '../../core/math/median.ts'
import type { SiteService } from '../member/services.ts'
import type { SwarmMember } from '../member/swarm-member.ts'
import { ProgressMeter } from '../progress/progress-meter.ts'
import type { RunLength } from '../progress/run-length.ts'
import type { RunProgress } from '../progress/run-progress.ts'
import type { PeerComponents } from './peer-options.ts'

interface RecorderComponents extends PeerComponents, Pick<RunProgress, 'waits' | 'accounts' | 'disclosure'> {
  member: SwarmMember
  runLength: RunLength
}

/** Counts a finished step, and puts it into the event log and the next heartbeat. */
export class StepRecorder implements SiteService {
  readonly #c: RecorderComponents
  #meter = new ProgressMeter()
  #hasPausedSinceStep = false

  constructor(components: RecorderComponents) {
    this.#c = components
    components.member.life.watch(phase => {
      this.#hasPausedSinceStep ||= phase === 'paused'
    })
  }

  /** Records a step. @returns its report without the time of a pause, which is not a slow step */
  record(measured: StepReport): StepReport {
    const { member, waits, accounts, disclosure, runLength, trainer, privacy, telemetry } = this.#c
    const report = this.#hasPausedSinceStep ? { ...measured, wallMs: measured.stepMs } : measured
    if (this.#hasPausedSinceStep) waits.skip()
    this.#hasPausedSinceStep = false
    const { step } = report
    // The tokens that this peer serves are counted by the peer whose text they are.
    const own = member.hasText ? (report.tokens ?? trainer.description.tokensPerStep) : 0
    const tokens = member.progress.tokens + own
    member.progress = { step, tokens }
    this.#meter.add(report)
    privacy?.onStep()
    const revealed = privacy && { privacy: { spent: privacy.epsilon, of: privacy.plan.epsilon } }
    const waited = waits.take()
    telemetry.record({ type: 'step', ...report, ...waited, tokens, ...runLength.followSwarm(), ...revealed })
    member.membership.update({
      step,
      tokens,
      loss: disclosure.allows('training') ? this.#meter.loss : null,
      staleness: median(member.averaging.averager.counters.staleness),
      tokensPerSecond: (own * 1000) / this.#meter.wallMs,
    })
    accounts.onStep(report, own)
    return report
  }

  onRollback(): void {
    this.#meter = new ProgressMeter()
  }
}
