/**
 * The part that needs a peer more than the peer's own: one with at least two hosts fewer, so that no peer moves back afterwards.
 * @param hosts live hosts of each part, the peer included
 * @returns undefined if there is none. Never the first part, whose hosts need text
 */
export function starvedPart(hosts: readonly number[], own: number): number | undefined {
  const later = hosts.slice(1)
  const poorest = 1 + later.indexOf(Math.min(...later))
  return hosts[own]! - hosts[poorest]! >= 2 ? poorest : undefined
}
