export interface CorpusDocument {
  /** Path of the document on this machine. */
  path: string
  /** Its name on every machine: the path relative to the given folder or glob, with `/`. */
  name: string
  bytes: number
  /** The user named this very file, not a folder or glob that holds it. */
  isNamed?: boolean
  /** In a browser, which has no paths. */
  file?: File
}

export interface SkippedFile {
  path: string
  reason: string
}
