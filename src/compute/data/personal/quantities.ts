// Runs of digits that are amounts, times or arithmetic. Replacing them would spoil an answer and protect nobody.

/** A run of digits and separators, with some characters of the text on either side. */
export interface DigitRun {
  before: string
  run: string
  after: string
}

/** Matches a number without a leading zero, which only identifiers have. */
const OPERAND = String.raw`(?:(?:0|[1-9]\d{0,11})(?:\.\d+)?|\.\d+)`
const TERMS = new RegExp(String.raw`^[+(]*${OPERAND}(?:(?:[ )]*[-–/][ (]*|\)? ?\(|\. )${OPERAND})*$`)

/** What may stand between a term and its equals sign. */
const MATH = String.raw`(?:[-–+*/x×÷^()%$€£\d ]|[.,]\d)*`
const LEFT_SIDE = new RegExp(String.raw`^(${MATH})=[ $€£(<-]*\.?\d`)
const RIGHT_SIDE = new RegExp(String.raw`\d[ )%]*[-–+*/x×÷^][ ($€£]*[\d.,]+[ )%]*=${MATH}(?:>>)?$`)
const OPERATOR = /[\d)] *[-–+*/x×÷^(][ ($€£]*\.?\d/

/** Matches prices and fractions. A number with more decimals may be a coordinate, or a phone number with a dot. */
const DECIMAL = /^[+(]*([1-9]\d{0,5}\.\d\d?|0\.\d+)$/
const CURRENCY = /(?<!\d ?)[$€£]\(?$/
const THOUSANDS = /^[1-9]\d{0,2}(\.\d{3})+$/
const HOURS = /^\(?([01]?\d|2[0-4])\.[0-5][05] ?[-–] ?([01]?\d|2[0-4])\.[0-5][05]$/
const DAY_AND_HOUR = /^\(?[0-3]?\d([-./])[0-3]?\d\1\d\d [0-2]?\d$/

/** Whether a run of digits is a price, a time or a part of a calculation, rather than a personal detail. */
export function isQuantity(digits: DigitRun): boolean {
  const { before, run, after } = digits
  if (DECIMAL.test(run) || HOURS.test(run) || (DAY_AND_HOUR.test(run) && /^:[0-5]\d/.test(after))) return true
  if (CURRENCY.test(before) && THOUSANDS.test(run)) return true
  // A run begins in the middle of "15,000" or ".05".
  const [lead = ''] = (/^\d{3}(?!\d)/.test(run) && /\d{1,3}(,\d{3})*,$/.exec(before)) || /(?<!\w)\.$/.exec(before) || []
  const terms = lead.replaceAll(',', '') + run
  if (!TERMS.test(terms)) return false
  const rest = before.slice(0, before.length - lead.length)
  return CURRENCY.test(rest) || isInEquation({ before: rest, run: terms, after })
}

/** Whether a run of digits is part of an equation. That needs an operator, which `id=1234567` lacks. */
function isInEquation({ before, run, after }: DigitRun): boolean {
  const left = LEFT_SIDE.exec(after)
  return (left !== null && OPERATOR.test(before.slice(-4) + run + left[1])) || RIGHT_SIDE.test(before)
}
