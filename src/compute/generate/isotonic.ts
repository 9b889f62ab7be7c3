/**
 * Returns the ascending values nearest to the given ones by least squares (isotonic regression): neighbours that
 * descend are replaced by their mean (Ayer et al. 1955).
 */
export function isotonic(values: readonly number[]): number[] {
  const blocks: { mean: number; size: number }[] = []
  for (const value of values) {
    let last = { mean: value, size: 1 }
    while (blocks.length > 0 && blocks.at(-1)!.mean >= last.mean) last = joined(blocks.pop()!, last)
    blocks.push(last)
  }
  return blocks.flatMap(({ mean, size }) => Array<number>(size).fill(mean))
}

function joined(a: { mean: number; size: number }, b: { mean: number; size: number }) {
  const size = a.size + b.size
  return { mean: (a.mean * a.size + b.mean * b.size) / size, size }
}
