import { traitsOf } from '../../core/combinations/algorithms.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'

type Averaging = RunSpecification['averaging']

/** Steps between two exchanges where peers find their period themselves. */
const USUAL_PERIOD = 20

/** What a run's algorithm asks of a site. Unlike `CommonModel`, this follows from run.yaml alone, before a peer exists. */
export interface AveragingRules {
  /** The algorithm's name, for messages. */
  name: string
  averages: boolean
  /** Whether the run needs a user's own file with the algorithm. */
  needsRule: boolean
  isMasked: boolean
  isReplicated: boolean
  /** Whether the trainer must hand out its gradients. */
  needsGradients: boolean
  /** Whether gradients are added up as integers, which needs one schedule and the same batch statistics at all sites. */
  needsEqualState: boolean
  /** Whether sites swap one shard at a time, so that an exchange mixes both sides. */
  mixesShards: boolean
  /** Whether it averages among one set of hosts at a time, so that routed experts need an averager of their own. */
  hasOneGroup: boolean
  weighsSites: boolean
  /** Whether the others can go on when a site withdraws. Averaging rounds need all their members. */
  allowsWithdrawal: boolean
  /** Whether a site that most others refuse starts again from their model. */
  rejoinsOutcasts: boolean
  /** Whether a staleness policy lowers the weight of late exchanges, so that a low weight is no sign of distrust. */
  dampsStale: boolean
  /** Steps between two exchanges. */
  period: number
}

export function rulesOf({ averaging }: { averaging: Averaging }): AveragingRules {
  const {
    ending,
    gradients = false,
    sums = false,
    weights = false,
    synchronous,
    rejoinsOutcasts = false,
    mixesShards = false,
    oneGroup = false,
  } = traitsOf(averaging)
  const every = 'every' in averaging ? averaging.every : 1
  return {
    name: averaging.algorithm,
    averages: ending !== 'alone',
    needsRule: averaging.algorithm === 'module',
    isMasked: 'secure' in averaging && Boolean(averaging.secure),
    isReplicated: ending === 'shared',
    needsGradients: gradients,
    needsEqualState: sums,
    mixesShards,
    hasOneGroup: oneGroup,
    weighsSites: weights,
    allowsWithdrawal: weights && !synchronous,
    rejoinsOutcasts,
    dampsStale: 'staleness' in averaging && ['polynomial', 'hinge'].includes(averaging.staleness.policy),
    period: every === 'auto' ? USUAL_PERIOD : every,
  }
}
