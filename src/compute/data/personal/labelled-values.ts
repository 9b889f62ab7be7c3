import type { DetailKind } from '../../../core/events/personal-details.ts'
import { ESCAPE, type Finder, matchesOf } from './finding.ts'

// A password, a date or an address has no shape that tells it from other text, so only the label before it gives it away.

/** A quote around a label or value, which is escaped in JSON text. */
const QUOTE = String.raw`(?:\\?["'“”‘’*]{1,2})`
const GAP = String.raw`[ \t]{0,8}`
/** What stands between a label and its value in a form, and in a sentence. */
const COLON = `${QUOTE}?${GAP}[:=]${QUOTE}?${GAP}${QUOTE}?`
const VERB = String.raw`(?: (?:for|of|on) (?:[\p{L}']{1,16} ){0,2}[\p{L}']{1,16})? (?:is|was|to|is now|will be|has been (?:re)?set to):? ${QUOTE}?`
const ANY_LINK = `(?:${COLON}|${VERB}| ${QUOTE}?)`

/** A word of any signs, without the punctuation behind it. Placeholders, variables and masks do not begin one. */
const SECRET = String.raw`(?![\[{<($%*•=\/])[^\s"'“”‘’\\]{3,127}[^\s"'“”‘’\\.,;:?)\]}*]`
/** What follows "password:" in source code, forms and links, or in a layout such as `name:password:uid:gid`, and is no password. */
const NO_SECRET = String.raw`(?!(?:string|none|null|true|false|undefined|required|optional|(?:[\p{L}_]{1,48}_)?password|your|please|this|that|what)(?![\p{L}\p{N}])|[\p{L}_.]{1,64}(?:\]?[(\[]|:\/\/|:[\p{L}_]{1,32}(?![\p{L}\d]))|(?:self|this|process|args|config|www)\.)`
const WORD = String.raw`[\p{L}\p{M}]{1,32}(?:[\-'’\/][\p{L}\p{M}]{1,32}){0,3}\*{0,2}`
/** The next field of a form, as in "password: hunter user: ann". */
const NEXT_FIELD = String.raw`[\p{L}_\-]{1,24} ?[:=#] ?[^\s\/]`
/** A label that ends a clause, as in "reset your password:". What "here is your password:" announces is a value. */
const AFTER_CLAUSE = String.raw`(?<=\p{L}(?<!\bis|'s|’s) (?:your|the|a) [\p{L} ]{1,24}:[ *]{1,3})`
/** The start of a sentence: a plain word or a quantity, with more words behind it. A form's value may have a comma before those. */
const SENTENCE = String.raw`(?:${AFTER_CLAUSE}${WORD},|${WORD}|\d{1,2}(?:[\-–]\d{1,3}|-${WORD})) (?!${NEXT_FIELD})[\p{L}\p{N}"'“‘«*\[>→]`
/** In a sentence, a plain word is mostly none, as in "my password is wrong". Nor is "12-character", or a command's option. */
const UNLIKE_A_WORD = String.raw`(?!\d{0,2}-)(?=[^\s,;]{0,64}(?:\d|[@#$%&_!]\p{L}))`
const PASSWORD = 'pass(?:word|phrase|code|wd|wort)|pwd|kennwort|mot de passe|contraseña'
/** Chips have numbered pins too, up to four digits. So a bare "pin 1024" is a PIN only as a field, and not within a sentence. */
const PIN_LABEL = String.raw`pin[ _]?(?:code|number)|(?:my|your|his|her|new|card|sim) pin|pin(?! ${QUOTE}?\d{4}(?!\d))|(?<!\p{L} )pin(?! \d{4} (?!${NEXT_FIELD})\p{L})`
const PIN = String.raw`\d{4,8}(?![\p{L}\p{N}])`

const MONTH = String.raw`(?:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)\p{L}{0,6}\.?`
const DAY = String.raw`\d{1,2}(?:st|nd|rd|th|\.)?`
const DATE = String.raw`(?:\d{1,4}[\-.\/]\d{1,2}[\-.\/]\d{1,4}|(?:${DAY}[ \-](?:of )?${MONTH}|${MONTH} ${DAY}),?[ \-]\d{4}|(?:19|20)\d{6})(?!\d)`
const BIRTH = String.raw`date[ _]?of[ _]?birth|birth[ _]?date|birthday|d\.?o\.?b\.?|born(?: on)?|geburtsdatum`

/** Addresses of machines are left to the other patterns. */
const ADDRESS = '(?<!(?:mail|ip|ipv[46]|mac|web|memory|wallet|server)[ _]?)(?:address|adresse|anschrift)'
/** The rest of a field or sentence. It ends before the next label, and goes on after an abbreviation such as "St.". */
const IN_FIELD = String.raw`(?:(?!, ?[\p{L}_ ]{1,24}[:=])(?:[^\n\r\t;|"\\.!?:=()\[\]{}]|(?<=\b(?:st|rd|ave|dr|apt|no|str|\p{L})|str)\.))`
/** A street has a number before or behind its name. */
const STREET = String.raw`(?=\d{1,5}\p{L}?,? (?:\p{L}|\d{1,3}\p{L}{2} )|(?:[\p{L}.\-]{1,32} ){1,2}\d{1,5}\p{L}?(?:,|\.?$))${IN_FIELD}{5,160}(?<![\s,'])`

const NAME_WORD = String.raw`\p{Lu}[\p{L}'\-]{1,32}`

/** The value is the group of each pattern. */
const after = (label: string, link: string, value: string, flags = 'gimud'): RegExp =>
  new RegExp(String.raw`(?<=^|[^\p{L}]|${ESCAPE})(?:${label})${link}(${value})`, flags)

const PATTERNS: readonly (readonly [DetailKind, RegExp])[] = [
  // Only a colon can introduce a sentence.
  ['password', after(`${PASSWORD}|pw`, COLON, String.raw`(?!(?<=:[^\p{L}=]{0,12})${SENTENCE})${NO_SECRET}${SECRET}`)],
  ['password', after('passphrase', `${ANY_LINK}(?<=["“])`, String.raw`\p{L}[\p{L}\p{N} ]{3,127}(?=\\?["”])`)],
  ['password', after(PASSWORD, `(?:${VERB}| )`, UNLIKE_A_WORD + NO_SECRET + SECRET)],
  ['password', after(PASSWORD, String.raw` (?:is|was|to) \\?["'“‘]`, String.raw`${SECRET}(?=\\?["'”’])`)],
  ['password', after(PIN_LABEL, ANY_LINK, PIN)],
  ['password', after('PIN', ANY_LINK, PIN, 'gmud')],
  ['birthdate', after(BIRTH, ANY_LINK, DATE)],
  ['address', after(ADDRESS, `(?:${COLON}|${VERB})`, STREET)],
  [
    'name',
    after(
      '(?:[Pp]atient|[Cc]ustomer|[Ff]ull|[Ff]irst|[Ll]ast)[ _]?[Nn]ame|[Ss]urname',
      COLON,
      `${NAME_WORD}(?: ${NAME_WORD}){0,3}(?![\\p{L}:])`,
      'gmud',
    ),
  ],
  // "Patient:" also begins a turn of a dialogue, so another field must follow the name.
  ['name', after('[Pp]atient', COLON, String.raw`${NAME_WORD}(?: ${NAME_WORD}){1,3}(?=[,;] [\p{L} ]{2,24}:)`, 'gmud')],
]

/** A quick test that rules out most text before the patterns run. */
const SOME_LABEL =
  /pass[wpc]|pw|kennwort|de\spasse|contraseña|pin(?:[^a-z]|code|number)|birth|d\.?o\.?b|born\s|geburts|add?ress|anschrift|name\W{0,3}[:=]|patient\W{0,3}:/i

/** Finds passwords, PINs, dates of birth, postal addresses and names that follow their label. */
export const findLabelled: Finder = text => {
  if (!SOME_LABEL.test(text)) return []
  // Every kind of space is one code unit long, so positions stay.
  const spaced = text.replaceAll(/(?! )\p{Zs}/gu, ' ')
  return PATTERNS.flatMap(([kind, pattern]) =>
    matchesOf(pattern, spaced).map(({ indices }) => ({ kind, start: indices![1]![0], end: indices![1]![1] })),
  )
}
