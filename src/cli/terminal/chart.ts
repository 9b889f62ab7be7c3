import { mean } from 'd3-array'
import { type Span, span } from './line.ts'

const TICKS = '▁▂▃▄▅▆▇█'

/** Draws a bar of `width` columns, filled to `fraction` of it. */
export function bar(fraction: number, width: number): Span[] {
  const filled = Math.round(Math.min(1, Math.max(0, fraction)) * width)
  return [span('━'.repeat(filled), 'accent'), span('─'.repeat(width - filled), 'faint')]
}

/**
 * Draws values as a row of at most `width` ticks, the latest at the right.
 * @param between the values of the lowest and the highest tick; by default the minimum and the maximum
 */
export function sparkline(
  values: readonly number[],
  width: number,
  between?: readonly [low: number, high: number],
): string {
  const means = resample(values.filter(Number.isFinite), width)
  const [low, high] = between ?? [Math.min(...means), Math.max(...means)]
  const range = high - low
  return means.map(each => TICKS[range === 0 ? 0 : Math.round(((each - low) / range) * (TICKS.length - 1))]).join('')
}

/** Returns the means of `width` groups of adjacent values, or the values themselves if there are at most `width`. */
function resample(values: readonly number[], width: number): readonly number[] {
  if (values.length <= width) return values
  return Array.from({ length: width }, (_, i) => {
    const group = values.slice(Math.floor((i * values.length) / width), Math.floor(((i + 1) * values.length) / width))
    return mean(group)!
  })
}
