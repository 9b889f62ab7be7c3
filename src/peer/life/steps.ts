import type { StepReport } from '../../compute/trainer/trainer.ts'
import { discard } from '../../core/debug-log.ts'
import { warn } from '../../core/events/telemetry.ts'
import { nextReason, untilPause } from '../training/limits/pauses.ts'
import type { LocalSite } from './local-site.ts'

/** Makes steps until the run is over or a limit asks for a pause. @returns the reason of that pause */
export async function trainUntilPause(site: LocalSite, signal: AbortSignal): Promise<string | undefined> {
  const { clock, pauseReason } = site.components
  if (pauseReason) return await untilPause(clock, pauseReason, inner => train(site, inner), signal)
  await train(site, signal)
  return undefined
}

/** Pauses and catches up afterwards, unless no step is left. @returns false if training ended before or during the pause */
export async function pauseUntilAllowed(site: LocalSite, firstReason: string, signal: AbortSignal): Promise<boolean> {
  const { life, member, hosting, runLength, checkpointing, recovery } = site
  const { clock, pauseReason } = site.components
  const over = whenOver(site, signal)
  if (over.aborted) return false
  if (runLength.isReached) return true
  await member.averaging.drain(signal)
  await hosting.handOver()
  life.enter('paused', { detail: firstReason })
  await member.averaging.stop()
  checkpointing.background.start() // The battery may run out.
  for (let reason: string | undefined = firstReason; reason; ) {
    reason = await nextReason(clock, pauseReason!, reason, over).catch(discard('pausing'))
    if (reason) life.enter('paused', { detail: reason })
  }
  if (over.aborted) return false
  await checkpointing.background.idle() // Catching up reuses the vectors that the checkpoint reads.
  await recovery.resume(signal)
  return true
}

/** @returns a signal that fires when training ends before the last step */
function whenOver({ runLength, hosting }: LocalSite, signal: AbortSignal): AbortSignal {
  return AbortSignal.any([signal, runLength.spent, hosting.moving])
}

/** Trains under `Recovery`, which interrupts the steps whenever the model has to be replaced, and starts them again. */
async function train(site: LocalSite, signal: AbortSignal): Promise<void> {
  const { recovery, hosting, runLength } = site
  const { privacy, telemetry } = site.components
  const steps = (interrupted: AbortSignal): Promise<void> => stepUntil(site, interrupted, whenOver(site, signal))
  await recovery.during(interrupted => hosting.train(steps, interrupted), signal)
  if (!privacy || !runLength.endsEarly) return
  const message = `This site has stopped training: its privacy budget is spent, epsilon ${privacy.epsilon.toFixed(2)} of ${privacy.plan.epsilon}`
  warn(telemetry, 'privacy-spent', new Error(message))
}

/**
 * Runs the step loop until the run's last step or a signal.
 * @param interrupted ends waits at once, and training as soon as no step is cut short by that
 */
async function stepUntil(site: LocalSite, interrupted: AbortSignal, over: AbortSignal): Promise<void> {
  const { common, member, runLength, validation } = site
  const { privacy, throttle } = site.components
  await site.restorePoints.restoring
  const finished = (): number => member.progress.step
  const either = AbortSignal.any([interrupted, over])
  runLength.followSwarm()
  const advance = async (permitted: number): Promise<void> => {
    const barrier = common.nextRound(finished())
    const affordable = finished() + ((await privacy?.reserve()) ?? Infinity)
    const until = Math.min(barrier, runLength.lastStep(), affordable, permitted)
    const signal = Math.min(barrier, permitted) === Infinity ? either : over
    await common.train(until, report => onStep(site, report), signal)
    if (finished() !== barrier || either.aborted) return
    await common.synchronize(barrier, either)
    validation.onAveragingRound(barrier)
  }
  if (!runLength.isReached) await common.beginSteps(either)
  do {
    const permitted = await common.permit(either)
    if (interrupted.aborted) return
    await (throttle ? throttle(() => advance(finished() + 1), over) : advance(permitted))
  } while (!runLength.isReached && !either.aborted)
}

function onStep({ recorder, progress, member, hosting, services }: LocalSite, measured: StepReport): void {
  const report = recorder.record(measured)
  const { step, loss, learningRate } = report
  progress.comparison.onStep(loss)
  const isInModel = progress.ownProgress.onStep(report)
  member.onStep(step, learningRate) // This starts the exchanges that are due.
  hosting.onStep(step)
  services.onStep({ step, loss, isInModel })
}
