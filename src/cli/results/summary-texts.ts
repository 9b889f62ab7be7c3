import { join } from 'node:path'
import type { Recorded } from '../../core/events/telemetry.ts'
import { lacksBestText } from '../../run/checkpoint/delivered-model.ts'
import { bestModelText } from '../../run/records/best-scores.ts'
import type { PeerSummary } from '../../run/records/summary.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { formatDuration, formatPercent } from '../../tasks/format.ts'

/**
 * Adds up from a peer's events where the time of its whole session went. In a short run, the start and the ending can
 * outlast the steps.
 */
export class TimeSpent {
  readonly #ms = { steps: 0, network: 0, sites: 0 }
  #session: { began: number; ended: number } | undefined
  #training: { began: number; ended: number } | undefined

  write(event: Recorded): void {
    this.#session = { began: this.#session?.began ?? event.time, ended: event.time }
    if (event.type !== 'step') return
    // Waits before the first step belong to the start.
    const waited = this.#training && event.waited
    this.#training = { began: this.#training?.began ?? event.time - event.stepMs, ended: event.time }
    this.#ms.steps += event.stepMs
    this.#ms.network += waited?.networkMs ?? 0
    this.#ms.sites += waited?.sitesMs ?? 0
  }

  /** The duration and its shares as one line, or undefined before the first step. */
  get text(): string | undefined {
    const session = this.#session
    const training = this.#training
    if (!session || !training) return undefined
    const total = Math.max(1, this.#ms.steps, session.ended - session.began)
    const others = Object.entries({
      'waiting for the network': this.#ms.network,
      'waiting for sites': this.#ms.sites,
      starting: training.began - session.began,
      ending: session.ended - training.ended,
    }).flatMap(([cause, ms]) => (ms >= total / 100 ? `${formatPercent(ms / total)} ${cause}` : []))
    const steps = `${formatPercent(this.#ms.steps / total)} of the time in training steps`
    return `took ${formatDuration(total)}: ${[steps, ...others].join(', ')}`
  }
}

/** Says which model the commands will take from the directory, where best/ has a lower loss than the final one. */
export function bestText(
  { best, report }: PeerSummary,
  { model }: RunSpecification,
  directory: string,
): string | undefined {
  const folder = join(directory, 'best')
  if (report?.bestModel && !best?.isUsed) return lacksBestText(folder)
  if (!best) return undefined
  const users = model.kind === 'external' ? 'the loop and murmur_mesh.load' : 'serve, export, generate and evaluate'
  const found = bestModelText(best, folder)
  return best.isUsed
    ? `${found}, so ${users} use it; for the final model, pass ${join(directory, 'checkpoints')}`
    : `${found}; ${users} use the final model unless you pass that folder`
}
