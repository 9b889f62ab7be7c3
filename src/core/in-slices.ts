/**
 * The number of values in a slice of a vector, a multiple of the codecs' blocks. Slices of a few vectors stay in the
 * cache from one loop to the next, where whole vectors would come from memory again.
 */
export const SLICE = 32 * 1024

/** Yields the corresponding slices of equally long vectors, one slice of each at a time. */
export function* inSlices<Vectors extends readonly [Float32Array, ...Float32Array[]]>(
  ...vectors: Vectors
): Generator<Vectors> {
  for (let at = 0; at < vectors[0].length; at += SLICE) {
    yield vectors.map(vector => vector.subarray(at, at + SLICE)) as readonly Float32Array[] as Vectors
  }
}
