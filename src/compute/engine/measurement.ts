/** A model's loss and metrics, as means over examples. */
export interface Measurement {
  readonly loss: number
  /** The model's metrics by name. */
  readonly metrics: Readonly<Record<string, number>>
  /** The most probable token in place of each trained one. Only some graphs report this, and only for examples. */
  readonly best?: readonly number[] | undefined
}

/** Averages measurements. @param weights in proportion to their numbers of examples. @default equal weights */
export function meanMeasurement(parts: readonly Measurement[], weights = parts.map(() => 1)): Measurement {
  const total = weights.reduce((sum, weight) => sum + weight, 0)
  const mean = (of: (part: Measurement) => number) =>
    parts.reduce((sum, part, i) => sum + of(part) * weights[i]!, 0) / total
  const names = Object.keys(parts[0]?.metrics ?? {})
  return {
    ...(parts[0]?.best && { best: parts.flatMap(part => part.best!) }),
    loss: mean(part => part.loss),
    metrics: Object.fromEntries(names.map(name => [name, mean(part => part.metrics[name]!)])),
  }
}
