/** A notable event, as one line. */
export interface FeedEntry {
  /** An id that is unique, and the same in live view and replay. */
  id: string
  time: number
  peer: string
  kind: 'membership' | 'state' | 'checkpoint' | 'evaluation' | 'warning' | 'exchange'
  /** One line, for people. Untrusted input: the peer wrote it. */
  text: string
  level: 'info' | 'warning'
}

/** `GET /api/events?before=<ms>&limit=<n>`: entries before a moment (of the end, without it), newest first. */
export interface FeedPage {
  entries: readonly FeedEntry[]
  /** Whether there are earlier entries. */
  more: boolean
}
