import type { Evaluation } from '../../compute/trainer/trainer.ts'
import type { Status } from '../../network/membership/status.ts'
import type { PeerId } from '../../network/transport.ts'

export interface ServiceStart {
  /** Fires when the site is told to stop. */
  signal: AbortSignal
  /** Whether the site continues an unfinished run from its checkpoint. */
  hasRestarted: boolean
  /** Whether the run was rolled back while the site was down. */
  hasRolledBack: boolean
}

export interface FinishedStep {
  step: number
  loss: number
  /** Whether this site's gradient went into the model. */
  isInModel: boolean
}

/** Work that accompanies a site's training, such as validation. All hooks but `start` and `stop` must return at once. */
export interface SiteService {
  /** Called once, when the site holds the swarm's parameters. */
  start?(start: ServiceStart): Promise<void> | void
  /** Called before the first step, and again after each pause. */
  onTraining?(signal: AbortSignal): void
  onStep?(step: FinishedStep): void
  /** Called after each validation, with undefined if it failed. */
  onValidation?(evaluation: Evaluation | undefined): void
  /** Called with each heartbeat of another peer, also before `start`. */
  onStatus?(peer: PeerId, status: Status): void
  /** Called when the site has taken the model that the organizer went back to. */
  onRollback?(): void
  /** Called after the last step. A site that is stopped, fails, moves or ends during a pause gets only `stop`. */
  onFinished?(): void
  /** Called before the site leaves, even if `start` never was. */
  stop?(hasFailed: boolean): Promise<void> | void
}

/** Combines services into one, which calls them in the given order and stops them in the opposite one. */
export function combineServices(services: readonly SiteService[]): Required<SiteService> {
  const each = (call: (service: SiteService) => void): void => services.forEach(call)
  return {
    async start(start) {
      for (const service of services) await service.start?.(start)
    },
    onTraining: signal => each(service => service.onTraining?.(signal)),
    onStep: step => each(service => service.onStep?.(step)),
    onValidation: evaluation => each(service => service.onValidation?.(evaluation)),
    onStatus: (peer, status) => each(service => service.onStatus?.(peer, status)),
    onRollback: () => each(service => service.onRollback?.()),
    onFinished: () => each(service => service.onFinished?.()),
    async stop(hasFailed) {
      for (const service of services.toReversed()) await service.stop?.(hasFailed)
    },
  }
}
