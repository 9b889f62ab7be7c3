import type { AlgorithmName } from '../../core/combinations/algorithms.ts'
import { oneOf } from '../../core/settings/configurable.ts'
import { allReduce } from './all-reduce.ts'
import { choco } from './choco.ts'
import { dPsgd } from './d-psgd.ts'
import { diloco } from './diloco.ts'
import { easgd } from './easgd.ts'
import { fragments } from './fragments.ts'
import { localSgd } from './local-sgd.ts'
import { moduleRule } from './module-rule.ts'
import { moshpit } from './moshpit.ts'
import { noAveraging } from './no-averaging.ts'
import { noloco } from './noloco.ts'
import { pairwiseGossip } from './pairwise-gossip.ts'
import { parameterServer } from './parameter-server.ts'
import { pushSum } from './push-sum.ts'
import { sparse } from './sparse.ts'
import { sparta } from './sparta.ts'

/** Every algorithm, by its name in run.yaml: a new one is its file, a line here, and its traits in core/combinations/algorithms.ts. */
export const createAverager = oneOf(
  'algorithm',
  {
    pairwise: pairwiseGossip,
    sparta,
    sparse,
    'push-sum': pushSum,
    fragments,
    easgd,
    'parameter-server': parameterServer,
    none: noAveraging,
    'all-reduce': allReduce,
    'local-sgd': localSgd,
    diloco,
    noloco,
    moshpit,
    'd-psgd': dPsgd,
    choco,
    // Stands for an algorithm in a user's own file.
    module: moduleRule,
  } satisfies Record<AlgorithmName, unknown>,
  'pairwise',
)
