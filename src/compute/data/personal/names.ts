import { ESCAPE, type Finder, type Finding, IN_WORD, matchesOf } from './finding.ts'

const WORDS = new RegExp(String.raw`${ESCAPE}|[${IN_WORD}\p{M}]+|\S\p{M}*`, 'gv')

const folded = (word: string): string => word.normalize('NFKD').toLowerCase().replace('’', "'")

/**
 * Returns a finder for listed names. It looks words up, so a list of all customers costs no more than a short one.
 * @param names such as "Ann" or "Ann Lee"; capitals, spacing and Unicode's normal forms make no difference
 */
export function listedNames(names: readonly string[]): Finder {
  /** Maps each name's first words to whether they are a whole name. */
  const beginnings = new Map<string, boolean>()
  for (const name of names) {
    let key = ''
    for (const [word] of matchesOf(WORDS, name)) {
      key += folded(word)
      beginnings.set(key, beginnings.get(key) ?? false)
    }
    beginnings.set(key, true)
  }
  return text => {
    const words = matchesOf(WORDS, text)
    const findings: Finding[] = []
    for (const [first, { index: start }] of words.entries()) {
      for (let i = first, key = ''; i < words.length; i++) {
        const { 0: word, index } = words[i]!
        key += folded(word)
        if (!beginnings.has(key)) break
        if (beginnings.get(key)) findings.push({ kind: 'name', start, end: index + word.length })
      }
    }
    return findings
  }
}

interface Person {
  terms: { offset: { start: number; length: number } }[]
}

/**
 * Matches the joints of compact JSON, which lacks the spaces at which compromise splits words. Their replacement is as
 * long, so that offsets stay.
 */
const JSON_JOINT = /[:,[]"(?=\p{L})/gu

/**
 * Returns a finder for people's names in English text, by compromise's word lists and grammar. It takes milliseconds a
 * sentence.
 */
export async function unlistedNames(): Promise<Finder> {
  const { default: parse } = await import('compromise')
  return text =>
    (parse(text.replaceAll(JSON_JOINT, ', ')).people().json({ offset: true }) as Person[]).map(({ terms }) => {
      const last = terms.at(-1)!.offset
      return { kind: 'name', start: terms[0]!.offset.start, end: last.start + last.length }
    })
}
