import { rules } from '@secretlint/secretlint-rule-preset-recommend'
import { type Finding, patternFinder } from './finding.ts'

/** What secretlint's scanners use of their host. Its own is asynchronous, and sets all rules up again for each text. */
interface Rule {
  meta: { id: string; type: string }
  create(host: Host, options: object): { file(source: { content: string }): void }
}

type Quoted = Readonly<Record<string, string>>

interface Host {
  createTranslator(): (id: string, quoted: Quoted) => Quoted
  report(problem: { message: Quoted; range: [number, number] }): void
}

const reported: Parameters<Host['report']>[0][] = []
const host: Host = { createTranslator: () => (_, quoted) => quoted, report: problem => reported.push(problem) }
// One scanner only obeys comments such as `secretlint-disable`, which in a site's data are text like any other.
const scanners = (rules as Rule[])
  .filter(({ meta }) => meta.type === 'scanner' && !meta.id.endsWith('filter-comments'))
  .map(rule => rule.create(host, { enableIDScanRule: true }))

function findVendorKeys(content: string): Finding[] {
  for (const scanner of scanners) scanner.file({ content })
  return reported.splice(0).map(({ message, range: [start, end] }) => {
    // Some rules report a range that is as long as the secret, but begins at its label.
    const secret = Object.values(message).find(value => value.length === end - start)
    const at = Math.max(start, secret ? content.indexOf(secret, start) : start)
    return { kind: 'key', start: at, end: at + end - start }
  })
}

/** Matches a random-looking string. It has a digit before a letter, which few words and identifiers do. */
const RANDOM = String.raw`(?=[\w+/-]{0,64}\d[a-z])[\w+/-]{12,}={0,2}`
const LABEL = String.raw`(?:key|token|secret|password|bearer)\\?["']?(?: is)?[ :=]{1,3}\\?["']?`

/**
 * Finds keys by a usual prefix, a label, or the shape of a JSON Web Token. secretlint knows only vendors' exact
 * formats.
 */
const findOtherKeys = patternFinder(
  'key',
  new RegExp(
    String.raw`\b(?:[sr]k[-_](?=[\w-]{0,64}\d)[\w-]{16,}|(?<=${LABEL})${RANDOM}|(?<!-)eyJ[\w-]{8,}\.eyJ[\w-]{8,}\.[\w-]*)`,
    'gi',
  ),
)

/** A quick test that rules out most text before `findOtherKeys` runs. */
const OTHER_HINT = /k[-_]|\d[a-z]|eyJ/i

const IN_KEY = Uint8Array.from({ length: 128 }, (_, code) => Number(/[\w+/-]/.test(String.fromCharCode(code))))

/**
 * Whether a text has a word as long as a key, which prose seldom does. Looking back from where one would end skips most
 * characters, as no regular expression does.
 */
function hasWordOf(length: number, text: string): boolean {
  for (let start = 0; start + length <= text.length; ) {
    let at = start + length - 1
    while (at >= start && IN_KEY[text.charCodeAt(at)]) at--
    if (at < start) return true
    start = at + 1
  }
  return false
}

/** A quick test for long words that may be a vendor's key. Class labels are long words too, but in snake case. */
const mayHoldVendorKey = (text: string): boolean =>
  (hasWordOf(20, text) && /[\dA-Z]/.test(text)) || (text.includes('@') && text.includes('://'))

/** Finds API keys, tokens and other secrets in a text. */
export function findKeys(text: string): Finding[] {
  const others = hasWordOf(12, text) && OTHER_HINT.test(text) ? findOtherKeys(text) : []
  return mayHoldVendorKey(text) ? [...findVendorKeys(text), ...others] : others
}
