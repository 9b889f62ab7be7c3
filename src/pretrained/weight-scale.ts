import { createDescribed, type DescribedModel, loadModel } from './load-model.ts'

/** The `initializer_range` of most models in transformers. */
const USUAL_SCALE = 0.02

/** The root mean square of a matrix in the middle of a model, to two digits. A guess for a model that only PyTorch can read. */
export async function weightScale(described: DescribedModel): Promise<number> {
  if (described.outlined) return USUAL_SCALE
  const { model } = await createDescribed(described)
  const matrices = model.parameters.filter(({ inputsAxis }) => inputsAxis !== undefined)
  const middle = matrices[Math.floor((matrices.length - 1) / 2)]
  const { parameters } = (await loadModel(described, ({ name }) => name === middle?.name)).memory
  const scale = Math.sqrt(parameters.reduce((sum, value) => sum + value * value, 0) / parameters.length)
  return scale > 0 && Number.isFinite(scale) ? Number(scale.toPrecision(2)) : USUAL_SCALE
}
