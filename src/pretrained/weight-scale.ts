import { createDescribed, type DescribedModel, loadModel } from './load-model.ts'

/** The `initializer_range` of most models in transformers. */
const USUAL_SCALE = 0.02

/**
 * Returns the typical size of a model's weights: the root mean square of a matrix in its middle, to two digits. For a
 * model that only PyTorch can read, it is a guess.
 */
export async function weightScale(described: DescribedModel): Promise<number> {
  if (described.outlined) return USUAL_SCALE
  const { model } = await createDescribed(described)
  const matrices = model.parameters.filter(({ inputsAxis }) => inputsAxis !== undefined)
  const middle = matrices[Math.floor((matrices.length - 1) / 2)]
  const { parameters } = (await loadModel(described, ({ name }) => name === middle?.name)).memory
  const scale = Math.sqrt(parameters.reduce((sum, value) => sum + value * value, 0) / parameters.length)
  return scale > 0 && Number.isFinite(scale) ? Number(scale.toPrecision(2)) : USUAL_SCALE
}
