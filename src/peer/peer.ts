import { isErrorCode } from '../core/errors.ts'
import { warn } from '../core/events/telemetry.ts'
import { requireRoom } from '../run/specification/peer-limit.ts'
import { confined } from './connection/boundary.ts'
import { awaitFirstStep, restartOf, watchSwarm } from './life/beginning.ts'
import { endRun } from './life/end-run.ts'
import { LocalSite } from './life/local-site.ts'
import type { PeerComponents, PeerInit } from './life/peer-options.ts'
import { pauseUntilAllowed, trainUntilPause } from './life/steps.ts'
import type { Recovery } from './recovery/recovery.ts'
import { withTransferEvents } from './training/recording/transfers.ts'

export type { PeerComponents, PeerInit }

export interface Peer {
  /**
   * Joins, trains, averages and writes checkpoints. Resolves after a polite leave, when the run is over or the signal
   * has fired. Resolves early with the index of a stage or slice that needs this peer more than its own does, if the
   * peer may move there.
   * @throws MurmurError `STATE_UNAVAILABLE`, `PROTOCOL_MISMATCH`, `TRAINER_FAILED`, `VALUES_INVALID`, `STORAGE_FAILED`
   */
  run(signal: AbortSignal): Promise<number | undefined>
}

/**
 * Creates a training peer. The components decide whether it runs on a real mesh, within one process or in simulated
 * time; the peer's code is the same.
 * @throws MurmurError `USAGE`, `TOPOLOGY_IMPOSSIBLE`
 */
export function createPeer(components: PeerComponents, init: PeerInit): Peer & Pick<Recovery, 'rollBack'> {
  requireRoom(init.specification, init.quorum ?? 1)
  const transport = confined(components.transport, init.specification)
  const site = new LocalSite({ ...components, transport: withTransferEvents(transport, components.telemetry) }, init)
  return { run: signal => live(site, signal), rollBack: (...order) => site.recovery.rollBack(...order) }
}

/**
 * Runs the whole life of a site that trains, under every algorithm and layout. `LifeCycle` lists the phases that it
 * goes through.
 */
async function live(site: LocalSite, stop: AbortSignal): Promise<number | undefined> {
  const { life, common, progress, hosting, recovery, services, versions } = site
  const { telemetry, privacy, pauseReason } = site.components
  const signal = AbortSignal.any([stop, versions.incompatible])
  let failure: { error: unknown } | undefined
  try {
    // The site joins the swarm, and takes its parameters.
    await progress.reports.start()
    await site.keepers.start()
    if (!(await pauseReason?.())) await site.scorecard.measureInitial(signal)
    await versions.follow(recovery.join(signal))
    await common.onJoined()
    progress.ownProgress.onJoined()
    await services.start({ ...restartOf(site), signal })

    // The site waits until the run begins, and trains whenever its limits allow.
    const training = new AbortController()
    try {
      watchSwarm(site, training.signal)
      let mayTrain = await awaitFirstStep(site, signal)
      while (mayTrain) {
        life.enter('training')
        services.onTraining(signal)
        const reason = await trainUntilPause(site, signal)
        mayTrain = reason !== undefined && (await pauseUntilAllowed(site, reason, signal))
      }
    } finally {
      training.abort()
      await privacy?.close()
    }

    // The site answers the others until they have finished too, and arrives at the final model with them.
    if (!signal.aborted && !hosting.moving.aborted && life.phase !== 'paused') {
      await common.endSteps(signal)
      services.onFinished()
      await site.checkpointing.background.idle() // A checkpoint reads the state that the final mean changes.
      await endRun(site, signal)
      await hosting.finish(signal)
    }
  } catch (error) {
    if (!signal.aborted) failure = { error }
    else if (stop.aborted && !isErrorCode(error, 'CANCELLED')) warn(telemetry, 'interrupted', error)
  }
  if (versions.incompatible.aborted) failure ??= { error: versions.incompatible.reason }

  // However the run has ended, the site says goodbye and leaves with a checkpoint.
  try {
    await services.stop(failure !== undefined)
    life.enter('stopping', site.restorePoints.advice)
    progress.reports.stop()
    recovery.close()
    site.keepers.stop()
    await site.member.leave()
    await site.checkpointing.saveLast(failure?.error).finally(() => life.enter('stopped'))
    if (!failure && !signal.aborted) await site.restorePoints.requireSaved()
  } catch (error) {
    // A failure on the way out must not hide why the site left.
    if (failure) warn(telemetry, 'leave-failed', error)
    failure ??= { error }
  }
  if (failure) throw failure.error
  return hosting.movesTo
}
