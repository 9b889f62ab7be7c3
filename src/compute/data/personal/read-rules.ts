import { RegExpParser, visitRegExpAST } from '@eslint-community/regexpp'
import { parseDocument } from 'yaml'
import * as z from 'zod'
import { MurmurError, messageOf } from '../../../core/errors.ts'
import { DETAIL_KINDS } from '../../../core/events/personal-details.ts'
import { MOST_BYTES } from '../../../core/files/read-small-file.ts'
import { storageError } from '../../../core/files/storage.ts'
import { withoutEscapes } from '../files/invalid-data.ts'
import { readEditedFile } from '../files/read-edited-file.ts'
import type { Redaction } from './redaction.ts'

/** What a pasted pattern may hold that looks like nothing, or like a hyphen. */
const UNSEEN = /[\u00ad\u200b\u200e\u200f\u2010\u2011\u2060\ufeff]/

const patternSchema = z
  .string()
  .refine(isPattern, 'expected a regular expression')
  .refine(source => !UNSEEN.test(source), 'has an invisible character or a typographic hyphen: type the pattern again')
  .transform(withAnySpace)

const rulesSchema = z.strictObject({
  patterns: z
    .record(z.string().regex(/^[a-z][a-z\d_]{0,31}$/), patternSchema, {
      error: 'expected names in lower case, each with a regular expression',
    })
    .default({}),
  keep: z.array(z.string()).default([]),
  keepKinds: z.array(z.enum(DETAIL_KINDS)).default([]),
  findNames: z.stringbool().default(false),
})

type Rules = z.output<typeof rulesSchema>

const LINE_END = /\r\n?|\n/

/** Characters that editors put in unasked. YAML would take them as a part of the value, or blame something else. */
const SLIPS = [
  [/^[^#'"]*[-:[,]\s*[‘’‚“”„]/, "curly quotes: use straight ones, '...'"],
  [/^ *\t\s*[^\s#]/, 'a tab: indent with spaces'],
  [/^[^#'"]*\u00a0/, 'a no-break space: use an ordinary one'],
] as const

function isPattern(source: string): boolean {
  try {
    return Boolean(new RegExp(source, 'u'))
  } catch {
    return false
  }
}

/**
 * Lets each space in a pattern match every kind of space, since nobody sees whether the pattern or the data has a
 * no-break one. Escapes and the ends of ranges keep their exact meaning.
 */
function withAnySpace(source: string): string {
  const units = source.split('')
  visitRegExpAST(new RegExpParser().parsePattern(source, 0, source.length, { unicode: true }), {
    onCharacterEnter({ raw, start, parent }) {
      if (/^\p{Zs}$/u.test(raw) && parent.type !== 'CharacterClassRange') units[start] = String.raw`\p{Zs}`
    },
  })
  return units.join('')
}

/**
 * Reads a site's own rules and its list of names.
 * @throws MurmurError `USAGE`; `STORAGE_FAILED`, also for a missing file
 */
export async function readRules({ names, rules }: Redaction): Promise<Rules & { names: string[] }> {
  return {
    ...(rules ? parseRules(await read('the redaction rules', rules), rules) : rulesSchema.parse({})),
    names: names ? parseNames(await read('the names', names, MOST_BYTES.long), names) : [],
  }
}

const read = (what: string, path: string, most?: number): Promise<string> =>
  readEditedFile(path, most).catch((error: unknown) => {
    if (!(error as NodeJS.ErrnoException).syscall) throw invalidIn(path, messageOf(error))
    throw storageError(`read ${what}`, path, error)
  })

const invalidIn = (path: string, problem: string): MurmurError =>
  new MurmurError({ code: 'USAGE', message: withoutEscapes(`${path}: ${problem}`), details: { path } })

/**
 * Parses a list of names. A spreadsheet may save a column with quotes and empty cells beside it. Several columns would
 * match nothing, in silence.
 */
function parseNames(text: string, path: string): string[] {
  const names = text.split(LINE_END).map(line => line.replaceAll(/^[\s",;]+|[\s",;]+$/g, ''))
  const at = names.findIndex(name => /[;\t]|,\S/.test(name))
  if (at >= 0)
    throw invalidIn(path, `line ${at + 1} has several columns: write one name a line, as it stands in the data`)
  return names.filter(name => name !== '')
}

function parseRules(text: string, path: string): Rules {
  const invalid = (problem: string): MurmurError => invalidIn(path, problem)
  for (const [i, line] of text.split(LINE_END).entries())
    for (const [slip, advice] of SLIPS) if (slip.test(line)) throw invalid(`line ${i + 1} has ${advice}`)
  // All values are text, so that a phone number keeps its leading zero.
  const document = parseDocument(text, { schema: 'failsafe' })
  const [problem] = document.errors
  if (problem) throw invalid(`invalid YAML in line ${problem.linePos?.[0].line}; put patterns in single quotes`)
  let written: unknown
  try {
    written = document.toJS()
  } catch {
    throw invalid('invalid YAML; put values that begin with * in single quotes')
  }
  const { data, error } = rulesSchema.safeParse(written || {})
  if (data) return data
  const { path: key, message } = error.issues[0]!
  throw invalid(`${key.join('.') || 'expected patterns, keep, keepKinds or findNames'}: ${message}`)
}
