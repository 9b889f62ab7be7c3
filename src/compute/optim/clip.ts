import type { GradientNorms } from '../../core/model/step-scaling.ts'
import { sumOfSquares } from '../../core/vectors/vector.ts'

export interface Clipping {
  /** Euclidean norm of the gradient; NaN or infinite if an element is. */
  norm: number
  /** Factor that clips the gradient. The optimizer applies it while it reads the gradient. */
  scale: number
}

/**
 * Returns the gradient's Euclidean norm, and the factor that limits it to `limit` (Pascanu et al. 2013,
 * arXiv:1211.5063).
 * @param limit the largest norm; 0 disables clipping
 * @param norms the norms by which all sites clip alike, given only if there are several sites
 */
export function clipping(gradients: Float32Array, limit: number, norms?: GradientNorms): Clipping {
  const norm = Math.sqrt(sumOfSquares(gradients))
  const { threshold, ceiling } = clipBounds(limit, norms)
  return { norm, scale: limit > 0 ? ceiling / Math.max(norm, threshold) : 1 }
}

/**
 * Returns the bounds of clipping: a gradient is scaled by `ceiling / max(norm, threshold)`. Below their thresholds, all
 * sites have the same factor. If each clipped by itself, the majority would outvote the site with the largest error
 * (Crawshaw et al. 2023, EPISODE).
 */
export function clipBounds(limit: number, norms?: GradientNorms): { threshold: number; ceiling: number } {
  const common = Math.max(limit, norms?.common ?? 0)
  const threshold = Math.max(common, norms?.spike ?? 0)
  return { threshold, ceiling: limit * (threshold / common) }
}
