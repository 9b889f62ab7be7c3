import type { DetailKind } from '../../../core/events/personal-details.ts'
import { ESCAPE, type Finder, type Finding, IN_WORD, matchesOf } from './finding.ts'
import {
  cardsIn,
  type DigitRun,
  digitsOf,
  hasIssuer,
  isIban,
  isPhone,
  isQuantity,
  leadingIban,
} from './valid-numbers.ts'

const whole = (pattern: string): RegExp =>
  new RegExp(String.raw`(?:(?<!${IN_WORD}|\\(?=[nrt]))|(?<=${ESCAPE}))(?:${pattern})(?!${IN_WORD})`, 'gv')

/** Matches an e-mail address. That ends in letters, unlike a package's version. */
const MAIL = String.raw`(?:[${IN_WORD}\p{M}._%+\-]|\b'\b){1,64}@(?:[\p{L}\p{M}\p{N}\-]{1,63}\.){1,9}(?=\p{L})(?:[${IN_WORD}\-]{2,63}|\p{L}{2,3})`
const UNSPACED_MAIL = String.raw`[\p{L}--${IN_WORD}]{1,16}@(?:[\p{L}\p{N}\-]{1,63}\.){1,9}\p{L}{2,63}`

const YEAR = String.raw`[12]\d{3}`
const DAY = String.raw`(?:${YEAR}[\-.\/]\d{1,2}[\-.\/]\d{1,2}|\d{1,2}[\-.\/]\d{1,2}[\-.\/]${YEAR})`

/**
 * Matches dates and ranges of years, which look like telephone numbers. They are matched first, and stay, unless a
 * number goes on behind them.
 */
const DATE = String.raw`(?:${DAY}(?: ?[\-–\/] ?${DAY})?|${YEAR} ?[\-–] ?${YEAR})(?! ?[\-.\/–] ?\d)`

const IBAN = String.raw`(?<iban>[A-Z]{2}\d{2}(?:\p{Zs}?[A-Z\d]{4}){2,7}(?:\p{Zs}?[A-Z\d]{1,3})?)`

/**
 * Matches at least seven digits of any script in one line, with what is usual between them, and perhaps an extension.
 */
const NUMBER = String.raw`(?<number>[+\(]{0,2}\p{Nd}(?:[\p{Zs}\t\(\).\/\p{Pd}]{0,3}\p{Nd}){6,999}(?:x\d{1,6})?)`

const NUMBERS = whole(`${DATE}|${IBAN}|${NUMBER}`)

/**
 * Finds IBANs in any letter case. Only one character is consumed, because a candidate that is no IBAN may run into one.
 */
const TYPED_IBANS = new RegExp(`(?=${whole(IBAN.replaceAll('A-Z', 'A-Za-z')).source}).`, 'gv')

/** A quick test that rules out most text before the patterns for numbers and IBANs run. */
const SOME_DIGITS = /\p{Nd}\P{L}{6}|[A-Za-z]{2}\d\d/u

/** Characters on either side of a number that may say what it is. */
const CUE_LENGTH = 32
const ACCOUNT_CUE = /(?<![a-z])(account|acct|iban|routing|ssn|passport|licen[cs]e|konto|compte|cuenta)[^\d$€£.]*\.? ?$/i
const CARD_CUE = /(card|karte|carte|tarjeta|(?<![a-z])cc\b)\D*$/i
const PHONE_CUE =
  /(phone|(?<![a-z])(call\b|t[eé]l(?![a-z])|tel[eé]fon|mobil|fax|whatsapp)|[电電][话話])[^\d$€£.]*\.? ?$/i

/** Matches a number that begins with a country code, an area code or a trunk prefix. */
const PHONE_SHAPE = /^(\(?\+(?!\d+\.\d+$)|\(\d{2,5}\) ?\d|0\d|(1[-. ])?\d{3}[-. ]\d{3}[-. ]\d{4}(x|$))/

/** Bare digits that are too few for a trunk prefix and a number, or have more zeros than any prefix, such as an address in memory. */
const PADDED = /^(\d{0,8}|000\d+)$/

/** The most digits of a telephone number (ITU-T E.164). */
const MOST_PHONE_DIGITS = 15

const MAILS = whole(`${MAIL}|${UNSPACED_MAIL}`)

export const findMail: Finder = text => {
  const first = text.indexOf('@')
  const matches = first < 0 ? [] : matchesOf(MAILS, text, text.lastIndexOf(' ', first))
  return matches.map(({ 0: found, index }) => ({ kind: 'mail', start: index, end: index + found.length }))
}

export const findNumbers: Finder = text => {
  const first = text.search(SOME_DIGITS)
  if (first < 0) return []
  const ibans = smallIbans(text, first)
  const numbers = matchesOf(NUMBERS, text, first - '(+'.length).flatMap(({ 0: run, index: start, groups }) => {
    const end = start + run.length
    if (groups!.iban) return { ...verdict('account', isIban(run)), start, end }
    const before = text.slice(Math.max(0, start - CUE_LENGTH), start)
    const after = text.slice(end, end + CUE_LENGTH)
    const found = groups!.number && classify({ before, run, after })
    return found ? { ...found, start, end } : []
  })
  return [...ibans, ...numbers]
}

function smallIbans(text: string, from: number): Finding[] {
  return matchesOf(TYPED_IBANS, text, from).flatMap(({ index: start, groups }) => {
    const iban = /[a-z]/.test(groups!.iban!) && leadingIban(groups!.iban!)
    return iban ? { kind: 'account', start, end: start + iban.length } : []
  })
}

type Verdict = Pick<Finding, 'kind' | 'resembles'>

const verdict = (kind: DetailKind, isValid: boolean): Verdict =>
  isValid ? { kind } : { kind: 'number', resembles: kind }

/**
 * Says what kind of detail a run of digits is, or undefined for a quantity. The whole run gets one kind, so that a
 * card's expiry date goes with it.
 */
function classify(digits: DigitRun): Verdict | undefined {
  const { before, run } = digits
  if (/^\d{3}-\d\d-\d{4}$/.test(run)) return { kind: 'account' }
  const isShaped = PHONE_SHAPE.test(run) && !PADDED.test(run)
  // Bare digits with a leading zero are mostly order numbers, and a plus after a number is an addition.
  if (isShaped && /\D/.test(run) && !/\d ?\+$/.test(before + run[0]) && isPhone(run)) return { kind: 'phone' }
  const cards = cardsIn(run)
  const isCard = cards.length > 0 && (CARD_CUE.test(before) || (cards.some(hasIssuer) && !/_-?$/.test(before)))
  if (isCard && !/^\d+\.\d+$/.test(run)) return { kind: 'card' }
  if (isQuantity(digits)) return undefined
  // In a link such as `/accounts/answer/1066447`, only the last folder says what the number is.
  const cue = before.replace(/.*\/(?=[\w-]+\/$)/s, '')
  if (ACCOUNT_CUE.test(cue)) return { kind: 'account' }
  if (cards.length > 0) return verdict('card', false)
  if (PHONE_CUE.test(cue)) return verdict('phone', digitsOf(run).length <= MOST_PHONE_DIGITS)
  return isShaped ? verdict('phone', run.startsWith('+') && isPhone(run)) : { kind: 'number' }
}
