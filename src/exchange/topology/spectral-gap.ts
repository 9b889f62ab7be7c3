import { random } from '../../core/math/random.ts'
import type { Sharing } from './mixing.ts'

/** The most Lanczos steps. A ring, the slowest case, needs half as many as it has peers. */
const MOST_STEPS = 2048

/**
 * 1 − ‖W − 11ᵀ/n‖₂ of a doubly stochastic W: the least share of the peers' distance from their mean that an averaging
 * round removes. Lanczos iteration on WᵀW needs only the edges, where a dense eigensolver would take minutes for a
 * thousand peers.
 */
export function spectralGap(graph: Sharing): number {
  const { length } = graph.shares
  const stream = random('spectral gap')
  const rows: Row[] = []
  let residual = centred(Float64Array.from({ length }, () => stream.normal()))
  let previous: Float64Array = new Float64Array(length)
  while (rows.length < Math.min(length - 1, MOST_STEPS)) {
    const norm = Math.sqrt(dot(residual, residual))
    if (norm < 1e-12) break
    const vector = residual.map(value => value / norm)
    const image = multiply(graph, multiply(graph, vector, false), true)
    const diagonal = dot(image, vector)
    rows.push({ diagonal, left: rows.length > 0 ? norm : 0 })
    residual = centred(image.map((value, i) => value - diagonal * vector[i]! - norm * previous[i]!))
    previous = vector
  }
  return 1 - Math.sqrt(largestEigenvalue(rows))
}

/** A row of a symmetric tridiagonal matrix. */
interface Row {
  diagonal: number
  left: number
}

/**
 * Finds the largest eigenvalue of a tridiagonal matrix T by bisecting [0, 1]. A value x lies above all eigenvalues
 * exactly if all pivots of xI − T are positive.
 */
function largestEigenvalue(rows: readonly Row[]): number {
  let [low, high] = [0, 1]
  while (high - low > Number.EPSILON) {
    const middle = (low + high) / 2
    const lastPivot = rows.reduce(
      (pivot, { diagonal, left }) => (pivot > 0 ? middle - diagonal - left ** 2 / pivot : 0),
      1,
    )
    if (lastPivot > 0) high = middle
    else low = middle
  }
  return low
}

function multiply({ shares }: Sharing, vector: Float64Array, isTransposed: boolean): Float64Array {
  const product = vector.slice()
  for (const [from, sent] of shares.entries()) {
    for (const { to, weight } of sent) {
      product[from]! -= weight * vector[from]!
      product[isTransposed ? from : to]! += weight * vector[isTransposed ? to : from]!
    }
  }
  return product
}

const dot = (a: Float64Array, b: Float64Array): number => a.reduce((sum, value, i) => sum + value * b[i]!, 0)

function centred(vector: Float64Array): Float64Array {
  const mean = vector.reduce((sum, value) => sum + value, 0) / vector.length
  return vector.map(value => value - mean)
}
