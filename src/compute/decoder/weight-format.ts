/** The formats in which a decoder can hold the matrices of a model. */
export const weightFormats = ['float32', 'int8', 'int4'] as const
export type WeightFormat = (typeof weightFormats)[number]
