import { MurmurError } from '../../../core/errors.ts'
import type { Random } from '../../../core/math/random.ts'
import type { Batch } from '../../engine/engine.ts'
import type { BatchSource } from '../batches.ts'
import type { Omissions } from '../omissions.ts'
import type { Examples } from '../open-data.ts'
import { readIdx } from './idx.ts'

/** Labelled images, one byte a pixel, in memory. */
export interface LabelledImages {
  count: number
  /** Rows, columns and channels: each image lies row by row, its channels innermost. */
  shape: readonly [number, number, number]
  /** The number of values in an image: the product of its shape. */
  inputs: number
  /** Labels are in [0, classes). */
  classes: number
  /** The values of all images, from 0 to 255, with shape [count * inputs]. */
  pixels: Uint8Array
  /** The label of each image. */
  labels: Uint8Array | Uint16Array
  /** How many images at the start are the user's own validation set. @default 0 */
  heldOut?: number
  warnings?: readonly string[]
  omissions?: Omissions
}

/**
 * Reads a pair of IDX files.
 * @throws MurmurError `CORPUS_MISSING`, `CORPUS_TOO_SMALL`
 */
export function readImages(imagesPath: string, labelsPath: string, directory: string): LabelledImages {
  const images = readIdx(imagesPath, 3, directory)
  const labels = readIdx(labelsPath, 1, directory)
  const [count = 0, rows = 0, columns = 0] = images.shape
  if (count !== labels.shape[0]) {
    throw new MurmurError({
      code: 'CORPUS_MISSING',
      message: `Expected as many labels as images, got ${count} images in ${imagesPath} and ${labels.shape[0]} labels in ${labelsPath}`,
      details: { images: imagesPath, labels: labelsPath },
    })
  }
  const classes = labels.values.reduce((highest, label) => Math.max(highest, label), 0) + 1
  return {
    count,
    shape: [rows, columns, 1],
    inputs: rows * columns,
    classes,
    pixels: images.values,
    labels: labels.values,
  }
}

/**
 * Examples drawn uniformly from `examples` (indexes of images), with replacement. Each batch holds `inputs`, float32
 * in [0, 1] [batchSize * pixels], and `targets`, int32 [batchSize].
 */
export function imageBatches(
  images: LabelledImages,
  examples: readonly number[],
  batchSize: number,
  random: Random,
): BatchSource {
  const batch = emptyBatch(images, batchSize)
  return {
    next: () => {
      for (let row = 0; row < batchSize; row++) copy(images, examples[random.integer(examples.length)]!, batch, row)
      return batch
    },
    save: () => random.save(),
    restore: state => random.restore(state),
    close: () => {},
  }
}

/** Returns `batches` batches of examples that are spread evenly over `examples`, and are the same on every peer. */
export function evenImageBatches(
  images: LabelledImages,
  examples: readonly number[],
  batchSize: number,
  batches: number,
): Batch[] {
  const rows = batches * batchSize
  return Array.from({ length: batches }, (_, i) => {
    const batch = emptyBatch(images, batchSize)
    for (let row = 0; row < batchSize; row++) {
      const example = examples[Math.floor(((i * batchSize + row) * examples.length) / rows)]!
      copy(images, example, batch, row)
    }
    return batch
  })
}

export function imageExamples(images: LabelledImages, examples: readonly number[]): Examples {
  return {
    count: examples.length,
    batch: indices => {
      const batch = emptyBatch(images, indices.length)
      for (const [row, index] of indices.entries()) copy(images, examples[index]!, batch, row)
      return batch
    },
  }
}

interface ImageBatch {
  readonly [name: string]: Float32Array | Int32Array
  inputs: Float32Array
  targets: Int32Array
}

function emptyBatch(images: LabelledImages, batchSize: number): ImageBatch {
  return { inputs: new Float32Array(batchSize * images.inputs), targets: new Int32Array(batchSize) }
}

/** The input for each value of a pixel. Looking it up is faster than dividing. */
const SCALED = Float32Array.from({ length: 256 }, (_, value) => value / 255)

/** The pixels of the image that is being converted. */
let fetched = new Uint8Array()

function copy({ pixels, inputs, labels }: LabelledImages, example: number, batch: ImageBatch, row: number): void {
  if (fetched.length < inputs) fetched = new Uint8Array(inputs)
  const [image, scaled, values] = [fetched, SCALED, batch.inputs]
  // A random image is in no cache. A native copy waits for all its bytes at once, and the loop would for one line after another.
  image.set(pixels.subarray(example * inputs, (example + 1) * inputs))
  const to = row * inputs
  let i = 0
  // V8 repeats its checks of the arrays in every iteration, so four values at a time take half as long.
  for (; i + 4 <= inputs; i += 4) {
    const at = to + i
    values[at] = scaled[image[i]!]!
    values[at + 1] = scaled[image[i + 1]!]!
    values[at + 2] = scaled[image[i + 2]!]!
    values[at + 3] = scaled[image[i + 3]!]!
  }
  for (; i < inputs; i++) values[to + i] = scaled[image[i]!]!
  batch.targets[row] = labels[example]!
}
