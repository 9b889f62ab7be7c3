import { isPossiblePhoneNumber, isSupportedCountry, isValidPhoneNumber } from 'libphonenumber-js/max'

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

// Check digits and numbering plans, which tell a personal number from an order number of the same length.

/**
 * The numbering plans that are tried, since a national number does not name its country. They accept most other
 * countries' numbers too, and trying all would be slow.
 */
const PLANS = ['US', 'DE', 'GB', 'FR', 'IN', 'BR', 'ID', 'JP', 'IT'] as const

/** Prefixes and usual lengths of Visa, Mastercard, Mir, Discover, UnionPay, JCB, American Express and Diners Club. */
const ISSUED = /^(([456]\d|2[2-7]|35)\d{14}|3[47]\d{13}|3[0689]\d{12})$/

/** A card's digits together or in their usual groups. Nothing is consumed, so that candidates can overlap. */
const CARD_WITHIN = /(?<!\d)(?=(\d{13,19}|\d{4}(\D{1,3})(?:\d{4}\2\d{4}\2\d{4}|\d{6}\2\d{4,5}))(?!\d))/g

export const digitsOf = (text: string): string => text.replaceAll(/\P{Nd}/gu, '')

export function isPhone(number: string): boolean {
  const plain = number.replaceAll(/x\d+$|\(0\)|[^+\p{Nd}]/gu, '').replace(/^00/, '+')
  if (plain.startsWith('+')) return isPossiblePhoneNumber(plain)
  return plain.length >= 9 && plain.length <= 12 && PLANS.some(country => isValidPhoneNumber(plain, country))
}

/** Whether digits have a card's length and pass Luhn's check (ISO/IEC 7812), as one in ten other numbers does too. */
function mayBeCard(digits: string): boolean {
  if (!/^[2-6]\d{12,18}$/.test(digits)) return false
  const weighted = [...digits].reverse().map((digit, i) => Number(digit) * (1 + (i % 2)))
  return weighted.reduce((sum, value) => sum + (value > 9 ? value - 9 : value), 0) % 10 === 0
}

export const hasIssuer = (digits: string): boolean => ISSUED.test(digits)

/** The digits of each possible card in a run of numbers, such as a card and its expiry date. */
export function cardsIn(run: string): string[] {
  if (run.length < 13) return []
  const whole = /^\d{4}[\d\s\p{Pd}]*$/u.test(run) ? [run] : []
  return [...whole, ...Array.from(run.matchAll(CARD_WITHIN), match => match[1]!)].map(digitsOf).filter(mayBeCard)
}

/** Whether a text has an IBAN's check digits (ISO 13616). Its last group may be the next word, such as "BIC". */
export const isIban = (text: string): boolean => [text, text.replace(/\s\S+$/, '')].some(hasIbanCheck)

function hasIbanCheck(text: string): boolean {
  const compact = text.replaceAll(/\s/g, '')
  const digits = Array.from(compact.slice(4) + compact.slice(0, 4), symbol => Number.parseInt(symbol, 36))
  return compact.length >= 15 && BigInt(digits.join('')) % 97n === 1n
}

/**
 * The IBAN with which a run of groups in small letters begins. Words and MD5 hashes have the shape of such groups, and one in 97 passes the
 * check, so an IBAN must also name a country and be mostly digits.
 */
export function leadingIban(run: string): string | undefined {
  if (!isSupportedCountry(run.slice(0, 2).toUpperCase()) || /^[\da-f]{32}$/.test(run)) return undefined
  const starts = Array.from(run.matchAll(/\S+/g), ({ 0: group, index }) => run.slice(0, index + group.length))
  return starts.findLast(each => 2 * digitsOf(each).length > each.replaceAll(/\s/g, '').length && hasIbanCheck(each))
}
