import { regexes } from 'zod'
import { byteClass } from './character-class.ts'
import { patternGrammar } from './pattern-grammar.ts'
import { type Rules, Unsupported } from './rules.ts'

interface StringKeywords {
  minLength?: number | undefined
  maxLength?: number | undefined
  pattern?: string | undefined
  format?: string | undefined
}

const LEAP_DAY = '([1-9]\\d(0[48]|[2468][048]|[13579][26])|([2468][048]|[13579][26])00)-02-29'
const DATE = `([1-9]\\d{3}-((0[1-9]|1[0-2])-(0[1-9]|1\\d|2[0-8])|(0[13-9]|1[0-2])-(29|30)|(0[13578]|1[02])-31)|${LEAP_DAY})`
const CLOCK = '([01]\\d|2[0-3]):[0-5]\\d'
const TIME = `${CLOCK}:[0-5]\\d(\\.\\d{1,6})?(Z|[+-]${CLOCK})`
const HOURS = 'T(\\d{1,4}H(\\d{1,2}M(\\d{1,2}S)?)?|\\d{1,4}M(\\d{1,2}S)?|\\d{1,6}S)'
const HOST = '([a-z0-9]([a-z0-9-]{0,30}[a-z0-9])?\\.){1,4}[a-z]{2,12}'
const OCTET = '(25[0-5]|2[0-4]\\d|1\\d\\d|[1-9]?\\d)'

/** The common spellings of each format, which all validators accept. */
const FORMATS: ReadonlyMap<string, string> = new Map([
  ['date', DATE],
  ['time', TIME],
  ['date-time', `${DATE}T${TIME}`],
  ['duration', `P(\\d{1,4}[YMW]|\\d{1,4}D(${HOURS})?|${HOURS})`],
  ['email', `[\\w+-]{1,30}(\\.[\\w+-]{1,20}){0,2}@${HOST}`],
  ['hostname', HOST],
  ['uri', `https?://${HOST}(:[1-9]\\d{1,3})?(/[\\w./?=&+~-]*)?`],
  ['ipv4', `(${OCTET}\\.){3}${OCTET}`],
  ['ipv6', '([0-9a-f]{1,4}:){7}[0-9a-f]{1,4}'],
  ['uuid', '[0-9a-f]{8}-[0-9a-f]{4}-[1-8][0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}'],
])

const QUOTE = '"\\""'
const UNESCAPED = '[^\\0-\\x1f"\\\\]'
const TAIL = '[\\x80-\\xbf]'
/**
 * An unescaped character as well-formed UTF-8 (RFC 3629), for counting: a negated class admits malformed UTF-8, which
 * decodes to several characters.
 */
const WELL_FORMED = [
  '[\\x20-\\x21\\x23-\\x5b\\x5d-\\x7f]',
  `[\\xc2-\\xdf] ${TAIL}`,
  `${byteClass([0xe0])} [\\xa0-\\xbf] ${TAIL}`,
  `[\\xe1-\\xec\\xee-\\xef] ${TAIL} ${TAIL}`,
  `${byteClass([0xed])} [\\x80-\\x9f] ${TAIL}`,
  `${byteClass([0xf0])} [\\x90-\\xbf] ${TAIL} ${TAIL}`,
]
/** Long strings reuse blocks of this many characters, since each counted position costs a pass over the vocabulary. */
const BLOCK = 32
/** Larger values of `maxLength` count as this. */
const LONGEST = 8192

/**
 * Writes the grammar of a JSON string. zod sends both `format` and the `pattern` that defines it, so the pattern has
 * priority. @throws Unsupported
 */
export function stringGrammar(
  rules: Rules,
  { minLength: min = 0, maxLength, pattern, format }: StringKeywords,
): string {
  const max = maxLength === undefined ? Infinity : Math.min(maxLength, LONGEST)
  if (min > Math.min(max, LONGEST)) throw new Unsupported(`\`minLength\` is above \`maxLength\` or ${LONGEST}`)
  // zod's pattern allows domains that the format forbids, and ours satisfies both.
  const source = pattern === regexes.email.source ? formatPattern('email') : (pattern ?? formatPattern(format))
  if (source !== undefined) return `${QUOTE} ${patternGrammar(source, { min, max })} ${QUOTE}`
  return `${QUOTE} ${exactly(rules, min, closedWithin(rules, max - min))}`
}

function formatPattern(format: string | undefined): string | undefined {
  if (format === undefined) return undefined
  if (FORMATS.has(format)) return `^${FORMATS.get(format)}$`
  const known = [...FORMATS.keys()].join(', ')
  throw new Unsupported(`\`format\` ${JSON.stringify(format.slice(0, 40))} is not supported: expected one of ${known}`)
}

/**
 * Writes the grammar of one character, followed by `next`. Escaped surrogates are left out, since many parsers reject a
 * lone one.
 */
function character(rules: Rules, next: string, unescaped = WELL_FORMED): string {
  const escaped = rules.add('["\\\\/bfnrt] | "u" ([0-9a-cefA-CEF] [0-9a-fA-F] | [dD] [0-7]) [0-9a-fA-F] [0-9a-fA-F]')
  return [...unescaped, `"\\\\" ${escaped}`].map(each => `${each} ${next}`).join(' | ')
}

function exactly(rules: Rules, count: number, next = '""'): string {
  if (count === 0) return next
  if (count > BLOCK) return `${exactly(rules, BLOCK)} ${exactly(rules, count - BLOCK, next)}`
  return rules.add(character(rules, exactly(rules, count - 1, next)))
}

/** Writes the grammar of up to `count` characters and the closing quote. */
function closedWithin(rules: Rules, count: number): string {
  if (count === 0) return QUOTE
  return rules.once(`string of ${count}`, self => {
    if (count === Infinity) return `${QUOTE} | ${character(rules, self, [UNESCAPED])}`
    if (count < BLOCK) return `${QUOTE} | ${character(rules, closedWithin(rules, count - 1))}`
    return `${closedWithin(rules, BLOCK - 1)} | ${exactly(rules, BLOCK)} ${closedWithin(rules, count - BLOCK)}`
  })
}
