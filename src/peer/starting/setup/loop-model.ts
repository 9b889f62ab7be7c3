import { isLoraTensor } from '../../../core/model/layout.ts'
import type { LoopModel } from '../../../run/opening/complete-specification.ts'
import { withPinnedModel } from '../../external/founded-model.ts'
import type { RunPeerInit } from './run-role.ts'

/** Describes the model of a user's own loop, if there is one, for the run that this site starts. */
export function loopModelOf({ external }: Pick<RunPeerInit, 'external'>): LoopModel | undefined {
  if (!external) return undefined
  const device = /^pytorch (.+)/.exec(external.backend ?? '')?.[1] ?? 'cpu'
  return {
    parameters: external.totalParameters ?? 0,
    isLoraOnGpu: device !== 'cpu' && external.tensors.some(({ name }) => isLoraTensor(name)),
    pin: (given, stored) => withPinnedModel(given, external, stored),
  }
}
