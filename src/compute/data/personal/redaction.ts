/** A site's own choice about the personal details in its data. It is never part of a run's specification. */
export interface Redaction {
  /** Whether placeholders stand in for details. They are counted either way. */
  replace: boolean
  /** Path of a list of names, one a line. */
  names?: string | undefined
  /** Path of a YAML file with patterns and exemptions: docs/guides/personal-data.md#your-own-rules. */
  rules?: string | undefined
}
