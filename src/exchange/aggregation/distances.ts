/** Euclidean distances between all pairs of vectors. */
export function distancesBetween(vectors: readonly Float32Array[]): number[][] {
  const distances = vectors.map(() => new Array<number>(vectors.length).fill(0))
  for (const [i, a] of vectors.entries()) {
    for (let j = 0; j < i; j++) distances[i]![j] = distances[j]![i] = distanceBetween(a, vectors[j]!)
  }
  return distances
}

export function distanceBetween(a: Float32Array, b: Float32Array): number {
  let squares = 0
  for (let i = 0; i < a.length; i++) squares += (a[i]! - b[i]!) ** 2
  return Math.sqrt(squares)
}
