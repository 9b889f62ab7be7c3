/**
 * Returns the index of the stage or slice that needs a peer more than its own does. That one has at least two hosts
 * fewer, so that no peer moves back afterwards. It is never the first one, whose hosts need text.
 * @param hosts the number of live hosts of each stage or slice, the peer included
 * @returns undefined if there is none
 */
export function starvedShard(hosts: readonly number[], own: number): number | undefined {
  const later = hosts.slice(1)
  const poorest = 1 + later.indexOf(Math.min(...later))
  return hosts[own]! - hosts[poorest]! >= 2 ? poorest : undefined
}
