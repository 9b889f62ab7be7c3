import { expertsOf } from '../../compute/models/registry.ts'
import type { TrainerPool } from '../../compute/trainer/trainer-pool.ts'
import { divisionOf } from '../../run/specification/division.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import type { CellRecord, Holding } from '../cell-record.ts'

/** The number of partitions with which these peers cover the data exactly once. The hosts of one copy of a split model share a partition. */
export function coveringPartitions(run: RunSpecification, peers: number): number {
  const experts = expertsOf(run.model)
  return experts ? Math.max(1, Math.floor(peers / experts)) : Math.ceil(peers / (divisionOf(run)?.count ?? 1))
}

/**
 * Returns a site's partition. An expert's host trains only on the text that is routed to it, so a partition needs a
 * host of each expert. A file may ask for more partitions than that.
 */
export function partitionOf(site: number, run: RunSpecification, peers: number): number {
  const { partitions } = run.data
  const hosts = partitions > coveringPartitions(run, peers) ? 1 : (expertsOf(run.model) ?? divisionOf(run)?.count ?? 1)
  return Math.floor(site / hosts) % partitions
}

/** What each site with data trains on. */
export async function describeHoldings(
  pool: TrainerPool,
  run: RunSpecification,
  peers: number,
): Promise<CellRecord['data']> {
  const sites: Holding[] = []
  for (let site = 0; site < peers; site += divisionOf(run)?.count ?? 1) {
    const partition = partitionOf(site, run, peers)
    const { examples, labels } = await pool.data(partition)
    const counts = labels && Array.from(Map.groupBy(labels(), String), ([label, { length }]) => [label, length])
    sites.push({
      site,
      partition,
      ...(examples && { examples: examples.count }),
      ...(counts && { classes: Object.fromEntries(counts) }),
    })
  }
  return { partitions: run.data.partitions, sites }
}
