import type { MissingReason } from '../../core/events/run-report.ts'
import type { PeerId } from '../../network/transport.ts'

export interface Lack {
  peer: PeerId
  name?: string | undefined
  reason: MissingReason
}

/** For each holder of a model, the sites whose data it thinks that the model lacks, which may include itself. */
export type Views = ReadonlyMap<PeerId, readonly Lack[]>

/**
 * Decides whose data a model lacks. A site that was cut off takes all others for absent, so the holders of the model
 * vote, and each counts the same votes.
 * @param watchers how many holders have watched each site
 */
export function verdictOf(views: Views, watchers = Infinity): Lack[] {
  const said = (by: PeerId, about: PeerId): MissingReason | undefined =>
    views.get(by)?.find(({ peer }) => peer === about)?.reason
  const subjects = new Set([...views.values()].flat().map(({ peer }) => peer))
  return [...subjects].sort().flatMap((peer): Lack | [] => {
    const admitted = said(peer, peer)
    if (admitted) return { peer, reason: admitted }
    const voters = [...views.keys()].filter(by => by !== peer).sort()
    const accusers = voters.filter(by => said(by, peer))
    // A tie clears a holder, which has in effect voted for itself.
    const convicts = (votes: number, of: number): boolean =>
      2 * votes >= Math.min(of, voters.length) + Number(views.has(peer))
    // Every site notices a holder's absence, so a few accusers are only the other side of a partition.
    const watching = accusers.filter(by => !views.has(peer) || said(by, peer) !== 'absent')
    if (!convicts(accusers.length, Infinity) && !convicts(watching.length, watchers)) return []
    if (accusers.some(by => said(by, peer) === 'absent' && said(peer, by) === 'absent'))
      return { peer, reason: 'apart' }
    const [most] = [...Map.groupBy(accusers, by => said(by, peer)!)].sort(([, a], [, b]) => b.length - a.length)
    return { peer, reason: most![0] }
  })
}

/** The sides of a network partition: holders that did not miss each other. */
export function sidesOf(views: Views): PeerId[][] {
  const missed = (by: PeerId, about: PeerId): boolean =>
    views.get(by)!.some(({ peer, reason }) => peer === about && reason === 'absent')
  const sides: PeerId[][] = []
  for (const peer of [...views.keys()].sort()) {
    const side = sides.find(each => each.every(other => !missed(peer, other) || !missed(other, peer)))
    if (side) side.push(peer)
    else sides.push([peer])
  }
  // Sites that were down at the same time also miss each other, but not those that stayed.
  const isCutOff = (side: PeerId[]): boolean =>
    side.every(peer =>
      sides.every(other => other === side || other.some(each => missed(peer, each) && missed(each, peer))),
    )
  return sides.every(isCutOff) ? sides : [sides.flat()]
}
