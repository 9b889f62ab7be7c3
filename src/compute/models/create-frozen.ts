import { layoutParameters } from '../../core/model/layout.ts'
import { sharedFloats } from '../../core/vectors/parameters.ts'
import { BaseWeights } from '../weights/base-weights.ts'
import type { FrozenModel, StoredBase } from './frozen-model.ts'
import type { SequenceModel } from './model.ts'
import type { BaseModel } from './model-kind.ts'
import { outlinedModel } from './outline.ts'
import { createModel } from './registry.ts'

/** Builds the functions of a frozen language model, such as a base or a teacher, without its weights. */
export async function createFrozen({ settings, vocabulary }: Omit<FrozenModel, 'memory'>): Promise<SequenceModel> {
  const model = await createModel(settings)({ data: { kind: 'text', vocabulary }, seed: 0, file: '' })
  return model as SequenceModel // a frozen model was opened as a language model
}

/**
 * Builds the base that an adapter is trained on. If only PyTorch computes its architecture, the result is an outline
 * without weights.
 */
export async function createBase(base: FrozenModel | StoredBase): Promise<BaseModel> {
  if (!base.memory && base.outline)
    return {
      model: outlinedModel(base.outline, base.transformers),
      memory: { layout: layoutParameters([]), parameters: sharedFloats(0) },
    }
  const model = await createFrozen(base)
  return { model, memory: base.memory ?? new BaseWeights(layoutParameters(model.parameters), base.tensors) }
}
