import type { StateVector } from './replica.ts'

/** Returns a view of each tensor's values in a vector, by name. */
export function tensorValues({ tensors, values }: StateVector): Map<string, Float32Array> {
  let end = 0
  return new Map(
    tensors.map(({ name, shape }) => {
      const start = end
      end += shape.reduce((product, size) => product * size, 1)
      return [name, values.subarray(start, end)]
    }),
  )
}

/** Copies the tensors that two vectors have in common. */
export function copyTensors(from: StateVector, into: StateVector): void {
  const source = tensorValues(from)
  for (const [name, values] of tensorValues(into)) {
    const found = source.get(name)
    if (found) values.set(found)
  }
}
