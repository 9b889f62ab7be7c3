/**
 * Returns round values for a logarithmic axis: 1, 2 and 5 of each power of ten, or equal steps on a shorter axis.
 * @param most the most ticks to return
 */
export function logTicks(from: number, to: number, most: number): number[] {
  const decades = Math.log10(to / from)
  if (decades < 1) return evenTicks(from, to, most)
  const digits = [[1, 2, 5], [1]].find(each => each.length * decades <= most) ?? [1]
  const every = Math.max(1, Math.ceil((digits.length * decades) / most))
  const first = Math.floor(Math.log10(from))
  const powers = Array.from({ length: Math.ceil(decades) + 2 }, (_, i) => first + i).filter(
    power => power % every === 0,
  )
  return powers.flatMap(power => digits.map(digit => digit * 10 ** power)).filter(tick => tick >= from && tick <= to)
}

function evenTicks(from: number, to: number, most: number): number[] {
  const least = (to - from) / Math.max(1, most)
  const power = 10 ** Math.floor(Math.log10(least))
  const step = [1, 2, 5, 10].map(n => n * power).find(each => each >= least) ?? 10 * power
  const first = Math.ceil(from / step)
  return Array.from({ length: Math.max(0, Math.floor(to / step) - first + 1) }, (_, i) =>
    Number(((first + i) * step).toPrecision(12)),
  )
}
