import type { TrainerConfig } from '../../../compute/trainer/trainer-config.ts'
import { type TrainerMachine, type TrainerRole, trainerConfig } from '../../../run/model/trainer-settings.ts'
import { cachedModelPath } from '../../../run/model-files/cached-model-path.ts'
import { openFrozenModels } from '../../../run/model-files/open-frozen-models.ts'

/**
 * Returns the settings of a trainer that only evaluates a model, and so needs no teacher for distillation.
 * @throws MurmurError `MODEL_MISSING` without the base of an adapter on this machine
 */
export async function measuringConfig(role: TrainerRole, machine: TrainerMachine): Promise<TrainerConfig> {
  const { base } = role.specification
  const models = await openFrozenModels({ base }, model => cachedModelPath(model))
  return { ...trainerConfig({ ...role, models }, machine), distillation: undefined }
}
