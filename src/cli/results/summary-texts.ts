import { join } from 'node:path'
import type { Recorded } from '../../core/events/telemetry.ts'
import { lacksBestText } from '../../run/checkpoint/delivered-model.ts'
import { bestModelText } from '../../run/records/best-scores.ts'
import { countOf } from '../../run/records/merge-events.ts'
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
    const count = countOf(event)
    this.#ms.steps += count * event.stepMs
    this.#ms.network += count * (waited?.networkMs ?? 0)
    this.#ms.sites += count * (waited?.sitesMs ?? 0)
  }

  get #total(): number {
    const { began = 0, ended = 0 } = this.#session ?? {}
    return Math.max(1, this.#ms.steps, ended - began)
  }

  /** The duration alone, or undefined before the first step. */
  get duration(): string | undefined {
    return this.#training && `took ${formatDuration(this.#total)}`
  }

  /** The duration and its shares as one line, or undefined before the first step. */
  get text(): string | undefined {
    const session = this.#session
    const training = this.#training
    if (!session || !training) return undefined
    const total = this.#total
    const others = Object.entries({
      'waiting for the network': this.#ms.network,
      'waiting for sites': this.#ms.sites,
      starting: training.began - session.began,
      ending: session.ended - training.ended,
    }).flatMap(([cause, ms]) => (ms >= total / 100 ? `${formatPercent(ms / total)} ${cause}` : []))
    const steps = `${formatPercent(this.#ms.steps / total)} of the time in training steps`
    return `${this.duration}: ${[steps, ...others].join(', ')}`
  }
}

/** Whether some of the model was never averaged during training. @param times see `timesAveraged` */
export const isPartlyAveraged = (times: number | undefined): boolean => times !== undefined && times < 0.995

export function averagedText(times: number | undefined): string | undefined {
  if (times === undefined) return undefined
  if (isPartlyAveraged(times)) return `only ${formatPercent(times)} of the model was averaged during training`
  const count = Math.round(times)
  return `the whole model was averaged ${count === 1 ? 'once' : `${count} times`} during training`
}

/** Says which model the commands will take from the directory, where best/ has a lower loss than the final one. */
export function bestText(
  { best, report, peer }: PeerSummary,
  { model }: RunSpecification,
  directory: string,
): string | undefined {
  const folder = join(directory, 'best')
  if (report?.bestModel && !best?.isUsed) return lacksBestText(folder)
  if (!best) return undefined
  const users = model.kind === 'external' ? 'the loop and murmur_mesh.load' : 'serve, export, generate and evaluate'
  const found = bestModelText(best, folder, report?.sites.find(({ id }) => id === peer)?.criterion)
  return best.isUsed
    ? `${found}, so ${users} use it; for the final model, pass ${join(directory, 'checkpoints')}`
    : `${found}; ${users} use the final model unless you pass that folder`
}
