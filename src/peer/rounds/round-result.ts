import { systemClock as clock } from '../../core/time/clock.ts'
import { hashLong } from '../../core/vectors/long-vector.ts'
import type { PeerId } from '../../network/transport.ts'
import { readPagedCheckpoint, readProgress } from '../../run/checkpoint/checkpoint-file.ts'
import type { FinishedRound } from '../../run/checkpoint/stored-rounds.ts'
import { maskedMeanOf } from '../../run/migrations/masked-run.ts'
import { divisionOf } from '../../run/specification/division.ts'
import type { EnrolledSite } from './enrolled-sites.ts'
import type { SiteResult } from './site-state.ts'

/**
 * Returns what a site tells the others about a round that it has finished. The hash `parameters` is that of the
 * model which the round delivers. It is present only if that may be sent: sites can hold it whole, and it shows nothing that secure aggregation has hidden.
 */
export async function resultOf(kept: FinishedRound): Promise<SiteResult> {
  const { round, run, model, checkpoint, delivered, specification } = kept
  const { progress } = await readProgress(checkpoint)
  const { parameters } = await readPagedCheckpoint(delivered, { runId: run })
  const { finalMean, sharedWith = [], notSharedWith = [], missing = [] } = progress?.result ?? {}
  const mayTravel = !divisionOf(specification) && (!maskedMeanOf(specification) || finalMean)
  // A site that declined the final mean has trained the model all the same.
  const contributors = notSharedWith.filter(site => !missing.some(({ peer }) => peer === site.peer))
  const sites = [...sharedWith, ...contributors].map(({ peer }) => peer)
  return { round, run, model, sites, parameters: mayTravel ? await hashLong(parameters, clock) : undefined }
}

/** Whether more sites have finished a run than still train it. Whoever resumed it now would end with a model of its own. */
export function isFinishedElsewhere(sites: readonly EnrolledSite[], run: string): boolean {
  const finished = sites.filter(site => site.finished?.run === run)
  const training = sites.filter(({ state }) => state?.kind === 'training' && state.run === run)
  return finished.length > training.filter(site => !finished.includes(site)).length
}

/** A model that a round has ended with, and the sites behind it. */
export interface Outcome {
  result: SiteResult
  /** The sites that are known to have finished with it. */
  sites: Set<PeerId>
  /** The other sites that report this model themselves. */
  holders: EnrolledSite[]
}

/** Returns the model that the most sites have finished a run with. In a tie, this site's own prevails. */
export function prevailing(
  run: string,
  others: readonly EnrolledSite[],
  own: { peer: PeerId; result: SiteResult | undefined },
): Outcome | undefined {
  const finished = others.filter(site => site.finished?.run === run)
  const offered = finished.filter(({ finished }) => finished!.parameters && finished!.model !== own.result?.model)
  const byModel = Map.groupBy(offered, ({ finished }) => `${finished!.model} ${finished!.parameters}`)
  const outcomes = Array.from(byModel.values(), (holders): Outcome => {
    // One site could name any others, so a site that is away counts only on the word of two.
    const named = holders.flatMap(({ finished }) => [...new Set(finished!.sites)])
    const vouched = others.filter(
      site => !finished.includes(site) && named.indexOf(site.peer) !== named.lastIndexOf(site.peer),
    )
    return { result: holders[0]!.finished!, holders, sites: new Set([...holders, ...vouched].map(({ peer }) => peer)) }
  })
  const { peer, result } = own
  if (result) {
    const holders = finished.filter(site => site.finished!.model === result.model)
    outcomes.unshift({
      result,
      holders,
      sites: new Set([peer, ...(result.sites ?? []), ...holders.map(site => site.peer)]),
    })
  }
  return outcomes.toSorted((a, b) => b.sites.size - a.sites.size)[0]
}
