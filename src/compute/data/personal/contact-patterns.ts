import type { DetailKind } from '../../../core/personal-details.ts'
import { ESCAPE, type Finder, IN_WORD, matchesOf } from './finding.ts'

const whole = (pattern: string): RegExp =>
  new RegExp(String.raw`(?:(?<!${IN_WORD}|\\(?=[nrt]))|(?<=${ESCAPE}))(?:${pattern})(?!${IN_WORD})`, 'gv')

/** It ends in letters, unlike a package's version. */
const MAIL = String.raw`(?:[${IN_WORD}\p{M}._%+\-]|\b'\b){1,64}@(?:[\p{L}\p{M}\p{N}\-]{1,63}\.){1,9}(?=\p{L})(?:[${IN_WORD}\-]{2,63}|\p{L}{2,3})`
const UNSPACED_MAIL = String.raw`[\p{L}--${IN_WORD}]{1,16}@(?:[\p{L}\p{N}\-]{1,63}\.){1,9}\p{L}{2,63}`

const YEAR = String.raw`[12]\d{3}`
const DAY = String.raw`(?:${YEAR}[\-.\/]\d{1,2}[\-.\/]\d{1,2}|\d{1,2}[\-.\/]\d{1,2}[\-.\/]${YEAR})`

/** Dates and ranges of years look like telephone numbers. They are matched first, and stay, unless a number goes on behind them. */
const DATE = String.raw`(?:${DAY}(?: ?[\-–\/] ?${DAY})?|${YEAR} ?[\-–] ?${YEAR})(?! ?[\-.\/–] ?\d)`

const IBAN = String.raw`(?<iban>[A-Z]{2}\d{2}(?:\p{Zs}?[A-Z\d]{4}){2,7}(?:\p{Zs}?[A-Z\d]{1,3})?)`

/** At least seven digits of any script in one line, with what is usual between them, and perhaps an extension. */
const NUMBER = String.raw`(?<number>[+\(]{0,2}\p{Nd}(?:[\p{Zs}\t\(\).\/\p{Pd}]{0,3}\p{Nd}){6,999}(?:x\d{1,6})?)`

const NUMBERS = whole(`${DATE}|${IBAN}|${NUMBER}`)

/** Far quicker to rule out than those. */
const SOME_DIGITS = /\p{Nd}\P{L}{6}|[A-Z]{2}\d\d/u

/** Characters before a number in which a word may say what it is. */
const CUE_LENGTH = 32
const ACCOUNT_CUE = /(?<![a-z])(account|acct|iban|routing|ssn|passport|licen[cs]e|konto|compte|cuenta)[^\d$€£.]*\.? ?$/i
const PHONE_CUE = /(phone|(?<![a-z])(call\b|t[eé]l\b|tel[eé]fon|mobil|fax|whatsapp)|[电電][话話])[^\d$€£.]*\.? ?$/i

/** With a country code, an area code or a trunk prefix. */
const PHONE_SHAPE = /^(\(?\+(?!\d+\.\d+$)|\(\d{2,5}\) ?\d|0\d|(1[-. ])?\d{3}[-. ]\d{3}[-. ]\d{4}(x|$))/

const MAILS = whole(`${MAIL}|${UNSPACED_MAIL}`)

export const findMail: Finder = text => {
  const first = text.indexOf('@')
  const matches = first < 0 ? [] : matchesOf(MAILS, text, text.lastIndexOf(' ', first))
  return matches.map(({ 0: found, index }) => ({ kind: 'mail', start: index, end: index + found.length }))
}

export const findNumbers: Finder = text => {
  const first = text.search(SOME_DIGITS)
  if (first < 0) return []
  return matchesOf(NUMBERS, text, first - '(+'.length)
    .filter(({ groups }) => groups!.iban ?? groups!.number)
    .map(({ 0: found, index, groups }) => ({
      kind: groups!.iban ? 'account' : kindOf(found, text.slice(Math.max(0, index - CUE_LENGTH), index)),
      start: index,
      end: index + found.length,
    }))
}

function kindOf(number: string, before: string): DetailKind {
  const compact = number.replaceAll(/[\s\p{Pd}]/gu, '')
  if (/^[2-6]\d{3}/.test(number) && /^\d{13,19}$/.test(compact) && passesLuhn(compact)) return 'card'
  if (/^\d{3}-\d\d-\d{4}$/.test(number) || ACCOUNT_CUE.test(before)) return 'account'
  return PHONE_SHAPE.test(number) || PHONE_CUE.test(before) ? 'phone' : 'number'
}

/** The check digit of payment cards, ISO/IEC 7812. */
function passesLuhn(digits: string): boolean {
  const weighted = [...digits].reverse().map((digit, i) => Number(digit) * (1 + (i % 2)))
  return weighted.reduce((sum, value) => sum + (value > 9 ? value - 9 : value), 0) % 10 === 0
}
