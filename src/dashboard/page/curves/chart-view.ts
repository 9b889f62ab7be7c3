/** How all curves are drawn, as this browser remembers it. */
export interface ChartView {
  readonly over: ChartAxis
  /** Whether vertical axes are logarithmic, except those of shares. */
  readonly log: boolean
  /** The strength of smoothing, where 0 draws what was measured; see `smoothed`. */
  readonly smoothing: number
}

export type ChartAxis = 'time' | 'steps' | 'tokens'

export const MOST_SMOOTHING = 0.98

const usual: ChartView = { over: 'time', log: false, smoothing: 0 }

/** Parses the view that the browser stored. Returns the default view if it is no longer understood. */
export function parseView(text: string | undefined): ChartView {
  try {
    const { over, log, smoothing } = JSON.parse(text ?? '{}') as Partial<Record<keyof ChartView, unknown>>
    return {
      over: over === 'steps' || over === 'tokens' ? over : usual.over,
      log: log === true,
      smoothing: typeof smoothing === 'number' ? Math.min(MOST_SMOOTHING, Math.max(0, smoothing)) : usual.smoothing,
    }
  } catch {
    return usual
  }
}
