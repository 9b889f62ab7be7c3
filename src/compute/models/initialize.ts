import type { ModelParameter } from './model.ts'

type Initializer = ModelParameter['initialize']

export const constant =
  (value: number): Initializer =>
  values => {
    values.fill(value)
  }

export const zeros = constant(0)
export const ones = constant(1)

/** Returns an initializer that draws from a normal distribution with mean 0. */
export const normal =
  (deviation: number): Initializer =>
  (values, random) => {
    for (let i = 0; i < values.length; i++) values[i] = deviation * random.normal()
  }

interface EmbeddingSizes {
  width: number
  vocabulary: number
}

/**
 * Returns the initial gain of the norm before the head: 0.1 for bytes, and up to 1 for large vocabularies, whose
 * embeddings are smaller.
 */
export const headGain = ({ vocabulary }: EmbeddingSizes): number =>
  Math.min(1, 0.1 * Math.sqrt(Math.max(1, vocabulary / 256)))

/**
 * Returns the standard deviation of a transformer's initial embeddings, chosen so that the first logits have a
 * deviation of 0.4. GPT-2's 0.02 is about one step of a small model: peers then overwrite their common start before
 * they first exchange. Rare tokens get few steps, and would retain large initial values as noise.
 * docs/internals/decisions/measured-defaults.md says how it was chosen.
 */
export const embeddingDeviation = (sizes: EmbeddingSizes): number => 0.4 / headGain(sizes) / Math.sqrt(sizes.width)

/**
 * Initializes position embeddings [context, width] as sinusoids (Vaswani et al. 2017, arXiv:1706.03762), with
 * wavelengths from 4 tokens to twice the context. One linear map then finds the previous token at all positions,
 * whereas random embeddings have to learn it for each.
 */
export const waves =
  (context: number, width: number, deviation: number): Initializer =>
  values => {
    const amplitude = Math.SQRT2 * deviation
    for (let unit = 0; unit < width; unit++) {
      const wavelength = 4 * (context / 2) ** ((unit - (unit % 2)) / width)
      const wave = unit % 2 === 0 ? Math.sin : Math.cos
      for (let position = 0; position < context; position++) {
        values[position * width + unit] = amplitude * wave((2 * Math.PI * position) / wavelength)
      }
    }
  }

/**
 * Returns the standard deviations of the initial weights of a layer's two projections. The first one preserves the
 * variance of its input. The one back into the residual stream is scaled with the embeddings, and is so small that the
 * stream's variance does not grow with depth (Radford et al. 2019, GPT-2).
 */
export const residualDeviations = (
  sizes: EmbeddingSizes & { layers: number },
): readonly [into: number, out: number] => [
  1 / Math.sqrt(sizes.width),
  embeddingDeviation(sizes) / 8 / Math.sqrt(2 * sizes.layers),
]

/**
 * Returns the weight and bias of a layer from `shape[0]` to `shape[1]` units. The weight starts normal with mean 0.
 * @param matrices see `TensorSpec`
 */
export const denseParameters = (
  name: string,
  shape: readonly [from: number, to: number],
  deviation: number,
  matrices = 1,
): Omit<ModelParameter, 'part'>[] => [
  { name: `${name}.weight`, shape, initialize: normal(deviation), matrices, inputsAxis: 0 },
  { name: `${name}.bias`, shape: [shape[1]], initialize: zeros },
]

/**
 * Returns the weight and bias of a layer with ReLU; the last axis of the weight is its outputs. The initialisation of
 * He et al. 2015 (arXiv:1502.01852) preserves the variance of activations.
 * @param matrices see `TensorSpec`
 */
export function heParameters(
  name: string,
  shape: readonly number[],
  matrices: number | undefined,
): Omit<ModelParameter, 'part'>[] {
  const outputs = shape.at(-1)!
  const inputs = shape.reduce((product, size) => product * size, 1) / outputs
  return [
    { name: `${name}.weight`, shape, initialize: normal(Math.sqrt(2 / inputs)), matrices },
    { name: `${name}.bias`, shape: [outputs], initialize: zeros },
  ]
}
