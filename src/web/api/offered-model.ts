/** `GET /model.json`: the newest model that pages may have. It answers 404 where there is none. */
export interface OfferedModel {
  name: string
  /** The same model in GGUF files, the most exact and largest first. */
  files: readonly OfferedFile[]
}

/** `GET /model?sha256=` sends it, or 404 if there is a newer model. */
export interface OfferedFile {
  bytes: number
  /** The file's SHA-256, in hexadecimal digits. */
  sha256: string
}
