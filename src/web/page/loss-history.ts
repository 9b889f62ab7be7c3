export interface LossPoint {
  /** Milliseconds since the Unix epoch. */
  readonly at: number
  readonly loss: number
}

/** The most points, which are as many as a phone has room to tell apart. */
const MOST = 240

/** Adds a point. A full history keeps every second one, and so always spans the whole time. */
export function withLoss(history: readonly LossPoint[], point: LossPoint): readonly LossPoint[] {
  const kept = history.length < MOST ? history : history.filter((_, i) => i % 2 === 0)
  return [...kept, point]
}
