export type ImageShape = readonly [height: number, width: number, channels: number]

/** Antialiased bilinear resampling, as in Pillow: whoever deploys the model can prepare images in the same way. */
export function resize(
  pixels: Uint8Array,
  [height, width, channels]: ImageShape,
  size: readonly [height: number, width: number],
): Uint8Array {
  // The order keeps a very tall image from growing in between.
  if (width < size[1] && height > size[0])
    return resample(resample(pixels, height, size[0], width * channels), width, size[1], channels)
  return resample(resample(pixels, width, size[1], channels), height, size[0], size[1] * channels)
}

/** Resamples the middle axis, from shape [outer, from, inner] to [outer, to, inner]. */
function resample(values: Uint8Array, from: number, to: number, inner: number): Uint8Array {
  if (from === to) return values
  const outer = values.length / (from * inner)
  const result = new Uint8Array(outer * to * inner)
  for (let position = 0; position < to; position++) {
    const { first, weights } = triangle(((position + 0.5) * from) / to, Math.max(1, from / to), from)
    for (let line = 0; line < outer; line++) {
      for (let i = 0; i < inner; i++) {
        const start = (line * from + first) * inner + i
        let sum = 0
        for (let k = 0; k < weights.length; k++) sum += weights[k]! * values[start + k * inner]!
        result[(line * to + position) * inner + i] = Math.round(sum)
      }
    }
  }
  return result
}

function triangle(centre: number, radius: number, length: number): { first: number; weights: Float64Array } {
  const first = Math.max(0, Math.round(centre - radius))
  const count = Math.min(length, Math.round(centre + radius)) - first
  const weights = new Float64Array(count).map((_, k) => Math.max(0, 1 - Math.abs(first + k + 0.5 - centre) / radius))
  const total = weights.reduce((sum, weight) => sum + weight, 0)
  return { first, weights: weights.map(weight => weight / total) }
}
