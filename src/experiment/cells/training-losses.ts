import { mean } from 'd3-array'
import type { CellSample } from '../cell-record.ts'

/** Gives each sample the mean loss of the batches that the sites have trained on since the one before. */
export class TrainingLosses {
  readonly #sites = new Map<number, { sum: number; count: number }>()

  /** Counts a step. A site that withholds its loss reports NaN, which is left out. */
  add(site: number, loss: number): void {
    if (!Number.isFinite(loss)) return
    const { sum, count } = this.#sites.get(site) ?? { sum: 0, count: 0 }
    this.#sites.set(site, { sum: sum + loss, count: count + 1 })
  }

  /** Ends an interval, and returns what adds its losses to a sample. Every site that made a step counts once. */
  take(): <T extends Pick<CellSample, 'sites'>>(sample: T) => T {
    const losses = new Map(Array.from(this.#sites, ([site, { sum, count }]) => [site, sum / count]))
    this.#sites.clear()
    const field = (trainingLoss: number | undefined) => trainingLoss !== undefined && { trainingLoss }
    return sample => ({
      ...sample,
      ...field(mean(losses.values())),
      ...(sample.sites && { sites: sample.sites.map(score => ({ ...score, ...field(losses.get(score.site)) })) }),
    })
  }
}
