import { expertsOf, mixtureOf } from '../../compute/models/registry.ts'
import type { AveragerFactory } from '../../exchange/averager.ts'
import { runFeatures } from '../../run/specification/run-features.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { type Hosting, WholeModel } from '../member/hosting.ts'
import { rulesOf } from '../member/rules.ts'
import { CopiedExperts } from './copies/copied-experts.ts'
import { CutModel } from './hosting/cut-model.ts'
import { PinnedExperts } from './hosting/pinned-experts.ts'
import type { HostingComponents, HostingInit } from './hosting/split-model.ts'
import { onTrunk } from './hosting/trunk-averager.ts'

/**
 * Confines a run's averagers to parameters that all their members train. A stage or slice needs nothing for that: it is
 * its host's whole vector, and the partners of its shards are its other hosts.
 */
export function amongHosts(factory: AveragerFactory, run: RunSpecification): AveragerFactory {
  const { experts, copies } = runFeatures(run)
  return (experts || copies) && rulesOf(run).hasOneGroup ? onTrunk(factory) : factory
}

/** Chooses the implementation for the way in which the run's model is split. @throws MurmurError `USAGE` */
export function openHosting(components: HostingComponents, init: HostingInit): Hosting {
  const { model } = init.specification
  const experts = expertsOf(model)
  const { copyEvery = 0 } = mixtureOf(model) ?? {}
  if (components.trainer.stage ?? components.trainer.slice) return new CutModel(components, init)
  // A peer that nobody can reach trains all experts itself.
  if (experts !== undefined)
    return init.alone ? new WholeModel('experts') : new PinnedExperts(components, init, experts)
  return copyEvery > 0 && !init.alone ? new CopiedExperts(components, init, copyEvery) : new WholeModel('whole')
}
