const NOUNS = {
  mail: ['e-mail address', 'e-mail addresses'],
  phone: ['phone number', 'phone numbers'],
  card: ['card number', 'card numbers'],
  account: ['account or ID number', 'account or ID numbers'],
  key: ['secret key', 'secret keys'],
  password: ['password or PIN', 'passwords or PINs'],
  birthdate: ['date of birth', 'dates of birth'],
  address: ['postal address', 'postal addresses'],
  name: ['name', 'names'],
  number: ['other long number', 'other long numbers'],
} as const

export type DetailKind = keyof typeof NOUNS

export const DETAIL_KINDS = Object.keys(NOUNS) as DetailKind[]

/** What a site's data gives away, without values or paths. It stays at that site: docs/guides/personal-data.md. */
export interface PersonalDetails {
  /** Occurrences in training and validation data, by kind or by the name of a site's own pattern. Empty for clean data. */
  found: Record<string, number>
  /** How many answers hold each kind. Absent if none does. */
  answers?: Record<string, number> | undefined
  /** Whether placeholders stand in for the details. */
  replaced: boolean
  /**
   * Whether earlier steps or training rounds trained without placeholders, so that the model may hold details all the
   * same.
   */
  trainedUnredacted: boolean
  /** Whether names were looked for. */
  namesChecked: boolean
  /** How many details the model can reproduce. Absent until that check has run. */
  completed?: CompletedDetails | undefined
}

export interface CompletedDetails {
  /** The number of distinct details that were tried. */
  of: number
  /** The number of details whose every token the model finds the most probable, after the text before them. */
  model: number
  /** The same count for the model's base; null if it has none. */
  base: number | null
}

/**
 * Whether a kind of detail justifies a warning. Long numbers alone do not, because order numbers and timestamps are
 * among them.
 */
export const isPersonal = (kind: string): boolean => kind !== 'number'

/** Words a count of details, such as "3 phone numbers". */
export function detailCountText(kind: string, count: number): string {
  const [one, many] = Object.hasOwn(NOUNS, kind)
    ? NOUNS[kind as DetailKind]
    : [`match of ${kind}`, `matches of ${kind}`]
  return `${count} ${count === 1 ? one : many}`
}

/**
 * Words a warning that the model learns to write placeholders; undefined if no answer holds one. Validation data is
 * redacted too, so no score would show it.
 */
export function placeholdersText({
  answers = {},
  replaced,
}: Pick<PersonalDetails, 'answers' | 'replaced'>): string | undefined {
  const kinds = Object.keys(answers)
  if (!replaced || kinds.length === 0) return undefined
  const counts = kinds.map(
    kind => `${answers[kind]} ${answers[kind] === 1 ? 'answer holds' : 'answers hold'} [${kind}]`,
  )
  const suggested = DETAIL_KINDS.findLast(kind => kinds.includes(kind))
  const remedy = suggested
    ? `pass --redact-rules a file with "keepKinds: [${suggested}]"`
    : 'remove its pattern from your rules'
  return `${counts.join(', ')}. The model learns to write these placeholders, and scores count them as right. To keep a kind, ${remedy}`
}
