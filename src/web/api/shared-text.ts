/** `GET /text.json`: what `GET /text` sends. Both answer 404 where the run's text is not shared. */
export interface SharedText {
  /** The documents, in the order in which they are sent. */
  documents: readonly { name: string; bytes: number }[]
  /** SHA-256 of all bytes, in hexadecimal digits. */
  sha256: string
}
