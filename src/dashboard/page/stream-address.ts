export interface StreamInit {
  /** Where to play from; undefined follows the end. */
  at?: number
  speed?: number
  /** Set by a page that stands still, and wants no other message. */
  only?: 'closing'
}

/**
 * Returns the URL of the stream to open.
 * @param last the id of the latest message, which is empty before the first one. A replay's ids begin with `replay`.
 */
export function streamAddress({ at, speed, only }: StreamInit, last: string): string {
  if (only) return `api/stream?only=${only}`
  const plays = at !== undefined && speed !== undefined && (last === '' || last.startsWith('replay.'))
  if (plays) return `api/stream?${new URLSearchParams({ at: String(Math.round(at)), speed: String(speed) })}`
  return last === '' ? 'api/stream' : `api/stream?${new URLSearchParams({ since: last })}`
}
