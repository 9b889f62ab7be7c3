import type { UpdateReport } from './replica.ts'

/**
 * The first and the largest scale, and the steps without overflow before it is doubled. The PyTorch backend is sent
 * these too.
 */
export const LOSS_SCALE = { initial: 2 ** 16, largest: 2 ** 24, patience: 2000 }

/**
 * Dynamic loss scaling (Micikevicius et al. 2018, arXiv:1710.03740, section 3.2): finds the largest power of two for
 * which gradients do not overflow. A step that overflows is repeated with half the scale, so no batch is skipped.
 */
export class LossScale {
  #scale = LOSS_SCALE.initial
  #steps = 0

  /**
   * Runs a step, and repeats it with a smaller scale until its gradient is finite or the scale is 1.
   * @param attempt computes and applies a step's gradient with a given scale, or changes nothing if it is not finite
   */
  async step(attempt: (scale: number) => Promise<UpdateReport>): Promise<UpdateReport> {
    for (;;) {
      const report = await attempt(this.#scale)
      const finite = Number.isFinite(report.gradientNorm) && Number.isFinite(report.loss)
      if (finite) this.#grow()
      else if (this.#scale > 1) {
        this.#scale /= 2
        this.#steps = 0
        continue
      }
      return report
    }
  }

  #grow(): void {
    this.#steps++
    if (this.#steps < LOSS_SCALE.patience) return
    this.#steps = 0
    this.#scale = Math.min(LOSS_SCALE.largest, 2 * this.#scale)
  }
}
