import { rootMeanSquare } from '../../core/vectors/vector.ts'
import type { PeerId } from '../../network/transport.ts'
import { addDifference } from './aggregation-rule.ts'
import { ClippingRadius } from './clipping-radius.ts'

/**
 * Bounds how far each neighbour moves a peer in an averaging round: clipped gossip (He, Karimireddy and Jaggi 2022,
 * arXiv:2202.01545).
 */
export interface NeighbourClipping {
  /**
   * Records the values from which the next steps begin. @param before the values before an averaging round changed them
   */
  begin(values: Float32Array, before?: Float32Array): void
  /** Records a meeting, and returns the factor on this neighbour's weight, in [0, 1]. */
  counts(peer: PeerId, theirs: Float32Array, own: Float32Array): number
}

/** Creates the clipping for one peer. With `mean`, every neighbour counts in full. */
export function neighbourClipping(allocate: () => Float32Array, aggregation: 'clipping' | 'mean'): NeighbourClipping {
  if (aggregation === 'mean') return { begin: () => {}, counts: () => 1 }
  const radius = new ClippingRadius()
  const difference = allocate()
  const between = (a: Float32Array, b: Float32Array) => {
    difference.fill(0)
    addDifference(difference, a, b, 1)
    return difference
  }
  return {
    begin: (values, before = values) => radius.begin(before, between(values, before)),
    counts: (peer, theirs, own) =>
      radius.weigh(peer, rootMeanSquare(between(theirs, own)), { values: own, size: rootMeanSquare(own) }),
  }
}
