/** `GET /chat-files.json`: what a browser keeps, to open the chat without its server. */
export interface CachedFiles {
  /** A hash of all files. */
  version: string
  paths: readonly string[]
}
