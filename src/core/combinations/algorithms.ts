/** What an averaging algorithm supports. Checks, warnings and docs/reference/combinations.md follow from this. */
interface AlgorithmTraits {
  /** How a run ends: with the mean of all models, with the model that all share already, or with one model a peer. */
  ending: 'mean' | 'shared' | 'alone'
  /** Training waits for averaging rounds, so the sites stay in step. */
  synchronous?: true
  /** The algorithm averages each shard among its own hosts, as split models need. */
  shardwise?: true
  /** The algorithm averages among one set of hosts: those of a stage, a slice, or the trunk beside routed experts. */
  oneGroup?: true
  /** Sites may weigh differently. */
  weights?: true
  /** Sites share their optimizers' moments. */
  moments?: true
  /** The algorithm has secure aggregation. */
  secure?: true
  /** The algorithm works where a peer knows only its neighbours. */
  partialView?: true
  /** Sites average gradients instead of parameters. */
  gradients?: true
  /** Sites add their gradients up as integers, together with the changes of batch statistics. */
  sums?: true
  /** A site that most others refuse starts again from their model. */
  rejoinsOutcasts?: true
  /** An exchange mixes a shard and its moments at both sites. */
  mixesShards?: true
}

const GOSSIP = {
  ending: 'mean',
  shardwise: true,
  weights: true,
  moments: true,
  partialView: true,
  rejoinsOutcasts: true,
  mixesShards: true,
} satisfies AlgorithmTraits

const ALGORITHMS = {
  pairwise: GOSSIP,
  sparta: { ending: 'mean', shardwise: true, weights: true, partialView: true },
  sparse: { ending: 'shared', shardwise: true, oneGroup: true, weights: true, moments: true },
  'push-sum': { ending: 'mean', shardwise: true },
  fragments: GOSSIP,
  easgd: { ending: 'mean', shardwise: true },
  'parameter-server': { ending: 'mean' },
  none: { ending: 'alone', shardwise: true },
  'all-reduce': { ending: 'mean', synchronous: true, gradients: true, weights: true, secure: true },
  'local-sgd': { ending: 'mean', synchronous: true, shardwise: true, oneGroup: true, weights: true },
  diloco: { ending: 'mean', synchronous: true },
  noloco: { ending: 'mean', synchronous: true },
  moshpit: { ending: 'mean', synchronous: true },
  'd-psgd': { ending: 'mean', synchronous: true },
  choco: { ending: 'mean', synchronous: true },
  module: { ending: 'mean', synchronous: true },
} satisfies Record<string, AlgorithmTraits>

export type AlgorithmName = keyof typeof ALGORITHMS

export const ALGORITHM_NAMES = Object.keys(ALGORITHMS) as AlgorithmName[]

export const traitsOf = (run: {
  algorithm: AlgorithmName
  secure?: boolean | undefined
  compressor?: string
  gradients?: boolean
}): AlgorithmTraits => ({
  ...ALGORITHMS[run.algorithm],
  ...((run.secure || run.compressor === 'powersgd') && { sums: true }),
  ...(run.gradients && { gradients: true }),
})

/** Lists the algorithms that have a trait, for messages: "pairwise, sparta". */
export const algorithmsWith = (trait: keyof AlgorithmTraits): string =>
  ALGORITHM_NAMES.filter(algorithm => traitsOf({ algorithm })[trait]).join(', ')
