// The promise of `sites.weights: examples`: a site counts by its number of examples.
import type { PeerTrainer } from '../../../src/compute/trainer/trainer.ts'
import type { Task } from './tasks.ts'

/** Keeps each site's parameters from just before the final mean replaced them. */
export class FinalMeanWatch {
  readonly #own = new Map<string, Float32Array>()

  watch(site: string, trainer: PeerTrainer, parameters: Float32Array): void {
    const restore = trainer.restore.bind(trainer)
    trainer.restore = async state => {
      if (distance(state.parameters, parameters) > 0) this.#own.set(site, parameters.slice())
      await restore(state)
    }
  }

  *findings(model: Float32Array, examples: Record<string, number>): Generator<string> {
    const weighted = this.#mean(site => examples[site]!)
    const error =
      distance(model, weighted) /
      distance(
        this.#mean(() => 1),
        weighted,
      )
    if (!(error < 0.1)) yield `the final mean is ${error.toFixed(2)} of the way from the weighted to the plain one`
  }

  #mean(weightOf: (site: string) => number): Float32Array {
    const all = [...this.#own]
    const total = all.reduce((sum, [site]) => sum + weightOf(site), 0)
    return all[0]![1].map((_, i) => all.reduce((sum, [site, own]) => sum + weightOf(site) * own[i]!, 0) / total)
  }
}

const distance = (a: Float32Array, b: Float32Array): number => Math.hypot(...a.map((value, i) => value - b[i]!))

/** The first site's validation loss over the mean of all sites'. */
export async function relativeLoss(task: Task, model: Float32Array): Promise<number> {
  return (await task.pools.a!.evaluate(() => model)).loss / (await task.loss(() => model))
}
