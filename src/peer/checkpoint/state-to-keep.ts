import type { PeerTrainer, TrainerState } from '../../compute/trainer/trainer.ts'
import { collectGarbage } from '../../core/collect-garbage.ts'
import type { ModelVersion } from '../../core/model-version.ts'
import type { SharedModel } from '../../exchange/averager.ts'

/** Values from which a copy of the model is worth a garbage collection. */
export const LARGE_MODEL = 2 ** 25

/** The trainer's state, with the model that the sites share if there is one. Valid until the trainer's next `save`. */
export async function stateToKeep(
  trainer: PeerTrainer,
  shared: SharedModel | undefined,
): Promise<TrainerState & { version?: ModelVersion }> {
  if (!shared || shared.isBehindTrainer) return await trainer.save()
  const { final } = shared
  if (final) return { ...(trainer.stateWith?.(final.parameters) ?? (await trainer.save())), ...final }
  if (trainer.layout.length >= LARGE_MODEL) collectGarbage()
  const state = trainer.stateWith?.(new Float32Array(trainer.layout.length)) ?? (await trainer.save())
  // A lone trainer may have made a step meanwhile.
  return shared.isBehindTrainer ? state : { ...state, version: await shared.copy(state.parameters) }
}
