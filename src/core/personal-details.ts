const NOUNS = {
  mail: ['e-mail address', 'e-mail addresses'],
  phone: ['phone number', 'phone numbers'],
  card: ['card number', 'card numbers'],
  account: ['account or ID number', 'account or ID numbers'],
  key: ['secret key', 'secret keys'],
  name: ['name', 'names'],
  number: ['other long number', 'other long numbers'],
} as const

export type DetailKind = keyof typeof NOUNS

export const DETAIL_KINDS = Object.keys(NOUNS) as DetailKind[]

/** What a site's data gives away, without values or paths. It stays at that site: docs/guides/personal-data.md. */
export interface PersonalDetails {
  /** Occurrences in training and validation data, by kind or by the name of a site's own pattern. Empty for clean data. */
  found: Record<string, number>
  /** Whether placeholders stand in for them. */
  replaced: boolean
  /** Whether earlier steps or rounds trained without placeholders, so that the model may hold details all the same. */
  trainedUnredacted: boolean
  /** Whether names were looked for. */
  namesChecked: boolean
  /** Absent until the check has run. */
  completed?: CompletedDetails | undefined
}

export interface CompletedDetails {
  /** Distinct details that were tried. */
  of: number
  /** Those whose every token the model finds the most probable, after the text before them. */
  model: number
  /** The same for its base; null if it has none. */
  base: number | null
}

/** Amounts and timestamps are long numbers too, so those alone are no cause for a warning. */
export const isPersonal = (kind: string): boolean => kind !== 'number'

/** "3 phone numbers" */
export function detailCountText(kind: string, count: number): string {
  const [one, many] = Object.hasOwn(NOUNS, kind)
    ? NOUNS[kind as DetailKind]
    : [`match of ${kind}`, `matches of ${kind}`]
  return `${count} ${count === 1 ? one : many}`
}
