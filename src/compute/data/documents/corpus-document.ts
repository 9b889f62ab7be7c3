export interface CorpusDocument {
  /** Path of the document on this machine. */
  path: string
  /** The document's name on every machine: its path relative to the given folder or glob, with `/`. */
  name: string
  bytes: number
  /** Whether the user named this very file, rather than a folder or glob that holds it. */
  isNamed?: boolean
  /** The document's content in a browser, which has no paths. */
  file?: File
}

export interface SkippedFile {
  path: string
  reason: string
}
