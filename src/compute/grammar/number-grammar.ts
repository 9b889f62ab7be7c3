import { choice, Unsupported } from './rules.ts'

export interface NumberBounds {
  minimum?: number | undefined
  maximum?: number | undefined
  exclusiveMinimum?: number | undefined
  exclusiveMaximum?: number | undefined
}

/**
 * The largest number. Fifteen digits survive a round trip through float64, and the limit stops a model that repeats a
 * digit.
 */
const LARGEST = 10 ** 15 - 1
const MOST_DECIMALS = 9
const ANY_NUMBER = '"-"? ("0" | [1-9] [0-9]{0,14}) ("." [0-9]{1,17})? ([eE] [+\\-]? [0-9]{1,2})?'

/** JSON numbers within bounds. Those with d decimals are a range of integers, scaled by 10^-d. @throws Unsupported */
export function numberGrammar(type: 'integer' | 'number', bounds: NumberBounds): string {
  const { minimum = -Infinity, maximum = Infinity, exclusiveMinimum = -Infinity, exclusiveMaximum = Infinity } = bounds
  const [low, high] = [Math.max(minimum, exclusiveMinimum), Math.min(maximum, exclusiveMaximum)]
  if (type === 'number' && low === -Infinity && high === Infinity) return ANY_NUMBER
  const options = Array.from({ length: type === 'integer' ? 1 : MOST_DECIMALS + 1 }, (_, decimals) => {
    const scale = 10 ** decimals
    let from = Math.max(-LARGEST, Math.round(low * scale))
    let to = Math.min(LARGEST, Math.round(high * scale))
    if (from / scale < minimum || from / scale <= exclusiveMinimum) from++
    if (to / scale > maximum || to / scale >= exclusiveMaximum) to--
    const negative = unsigned(Math.max(1, -to), -from, decimals).map(digits => `"-" ${digits}`)
    return [...negative, ...unsigned(Math.max(0, from), to, decimals)]
  }).flat()
  if (options.length === 0) throw new Unsupported(`no ${type} of up to 15 digits lies between ${low} and ${high}`)
  return choice(options)
}

/** Splits a range into blocks such as 1200 to 1799: a fixed prefix, a range of one digit, then any digits. */
function unsigned(from: number, to: number, decimals: number): string[] {
  const blocks: string[] = []
  for (let at = from; at <= to; ) {
    const digits = String(at).padStart(decimals + 1, '0')
    let [place, size] = [digits.length - 1, 1]
    for (; place > 0 && digits[place] === '0' && at + 10 * size - 1 <= to; place--) size *= 10
    const first = Number(digits[place])
    const count = Math.min(10 - first, Math.floor((to - at + 1) / size))
    const parts = Array.from(digits, (digit, i): string => (i < place ? `"${digit}"` : '[0-9]'))
    parts[place] = `[${first}-${first + count - 1}]`
    if (decimals > 0) parts.splice(-decimals, 0, '"."')
    blocks.push(parts.join(' '))
    at += count * size
  }
  return blocks
}
