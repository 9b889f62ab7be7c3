import { spectralGap } from '../../exchange/topology/spectral-gap.ts'
import { createTopology } from '../../exchange/topology/topologies.ts'
import type { CellRecord } from '../cell-record.ts'
import type { Settings } from '../specification/experiment.ts'

/** The topologies with a fixed graph. The others change in each averaging round, so no single matrix describes them. */
const FIXED = ['ring', 'star', 'complete', 'static-exponential', 'torus', 'random-regular', 'edges']

/** With more peers than this, the spectral gap of a ring would be inexact. */
const MOST_PEERS = 4096

/** The graph of a cell with all of its peers present, if it has a fixed one. */
export function graphOf({ peers, mixing, run: { averaging } }: Settings): Pick<CellRecord, 'graph'> {
  const topology = mixing?.topology ?? ('topology' in averaging ? averaging.topology : undefined)
  if (!topology || peers > MOST_PEERS) return {}
  const kind = typeof topology === 'string' ? topology : topology.kind
  if (!FIXED.includes(kind)) return {}
  const matrix = createTopology(topology).mixing(
    Array.from({ length: peers }, (_, i) => `${i}`),
    0,
  )
  return { graph: { kind, spectralGap: 'shares' in matrix ? spectralGap(matrix) : 1 } }
}
