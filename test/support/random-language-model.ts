import type { SequenceModel } from '../../src/compute/models/model.ts'
import { createModel, type ModelConfig } from '../../src/compute/models/registry.ts'
import { random } from '../../src/core/math/random.ts'
import { layoutParameters, type ParameterLayout } from '../../src/core/model/layout.ts'
import { createArena } from '../../src/core/vectors/arena.ts'

interface RandomLanguageModel {
  model: SequenceModel
  memory: { layout: ParameterLayout; parameters: Float32Array<SharedArrayBuffer> }
}

/** A model that prefers some tokens clearly: gains of about 1, and noise in all parameters. */
export async function randomLanguageModel(settings: ModelConfig, vocabulary: number): Promise<RandomLanguageModel> {
  const model = await createModel(settings)({ data: { kind: 'text', vocabulary }, seed: 0, file: '' })
  const layout = layoutParameters(model.parameters)
  const parameters = createArena().floats(layout.length)
  for (const { name, shape, offset, length } of layout.tensors) {
    if (shape.length === 1 && name.endsWith('.weight')) parameters.fill(1, offset, offset + length)
  }
  const noise = random('noise')
  for (let i = 0; i < parameters.length; i++) parameters[i]! += 0.1 * noise.normal()
  return { model: model as SequenceModel, memory: { layout, parameters } }
}
