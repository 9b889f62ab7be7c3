/** A whole run takes at most this many milliseconds on screen, and a long one at least half as many. */
const MOST_MS = 60_000

/** The speed at which a run is played unless another one is chosen: times as fast as it happened, a power of two. */
export function usualSpeed(from: number, to: number): number {
  return 2 ** Math.max(0, Math.ceil(Math.log2((to - from) / MOST_MS)))
}

/** The speeds to choose from: a quarter of the real one, and up to eight times the usual one. */
export function speeds(from: number, to: number): number[] {
  const slowest = -2
  const fastest = Math.log2(usualSpeed(from, to)) + 3
  return Array.from({ length: fastest - slowest + 1 }, (_, i) => 2 ** (slowest + i))
}
