import { createAverager } from '../../exchange/algorithms/registry.ts'
import type { AveragerFactory } from '../../exchange/averager.ts'
import { SummingAverager } from '../../exchange/power-sgd/summing-averager.ts'
import type { FamilyModel } from '../member/common-model.ts'
import { rulesOf } from '../member/rules.ts'
import { amongHosts } from '../shards/open-hosting.ts'
import { AveragedModel, type FamilyComponents, type FamilyInit } from './averaged-model.ts'
import { GradientModel } from './gradient-model.ts'
import { MaskedGradientModel } from './masked-gradient-model.ts'
import { ReplicatedModel } from './replicated-model.ts'

/** A run's averagers, and the common model that belongs to them. */
export interface Family {
  createAverager: AveragerFactory
  /** Call it once the member has its first averager. @throws MurmurError `USAGE` */
  openModel(components: FamilyComponents): FamilyModel
}

/** Chooses by what the averager can do, and not by its name, so that a user's own `Averager` finds its family too. */
export function familyOf(init: FamilyInit): Family {
  const { isReplicated, isMasked } = rulesOf(init.specification)
  // A second copy of the model would only cost memory where nobody can come.
  const isIdle = init.alone && (isReplicated || isMasked)
  const { averager: factory = createAverager(isIdle ? { algorithm: 'none' } : init.specification.averaging) } = init
  return {
    createAverager: isIdle ? factory : amongHosts(factory, init.specification),
    openModel(components) {
      const { averager } = components.member.averaging
      if (averager.shared) return new ReplicatedModel(components, init)
      if (averager instanceof SummingAverager && averager.isSecure) return new MaskedGradientModel(components, init)
      return averager.reduceGradient ? new GradientModel(components, init) : new AveragedModel(components, init)
    },
  }
}
