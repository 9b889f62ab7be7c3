// A user's own validation or test set of images, beside the images that are trained on.
import { invalidData, listSome, plural } from '../files/invalid-data.ts'
import type { LabelledImages } from './image-batches.ts'

/**
 * Puts a validation set before the training images. An image that both have is not trained on.
 * @param paths the files of `held`, for messages
 * @throws MurmurError `DATA_INVALID` if the two do not fit together
 */
export function withHeldOut(images: LabelledImages, held: LabelledImages, paths: readonly string[]): LabelledImages {
  requireAlike(held, images, paths)
  const { inputs } = images
  const isHeld = new Set(indexesOf(held).map(index => pixelsOf(held, index)))
  const trained = indexesOf(images).filter(index => !isHeld.has(pixelsOf(images, index)))
  if (trained.length === 0) throw invalidData({ path: listSome(paths) }, 'it has every image of the training data')
  const count = held.count + trained.length
  const pixels = new Uint8Array(count * inputs)
  pixels.set(held.pixels)
  for (const [i, index] of trained.entries())
    pixels.set(images.pixels.subarray(index * inputs, (index + 1) * inputs), (held.count + i) * inputs)
  const labels = Uint16Array.from([...held.labels, ...trained.map(index => images.labels[index]!)])
  const leaked = images.count - trained.length
  const warnings = leaked > 0 ? [`Skipped ${plural(leaked, 'image')} that the validation data has too`] : []
  return { ...images, count, pixels, labels, heldOut: held.count, warnings }
}

/**
 * Returns the indexes of the test images that are not among `images`.
 * @param paths the files of `test`, for messages
 * @throws MurmurError `DATA_INVALID` if the two do not fit together, or no image is left
 */
export function unseenImages(test: LabelledImages, images: LabelledImages, paths: readonly string[]): number[] {
  requireAlike(test, images, paths)
  const keys = indexesOf(test).map(index => pixelsOf(test, index))
  const unseen = new Set(keys)
  const digests = new Set(indexesOf(test).map(index => digestOf(test, index)))
  for (let index = 0; index < images.count; index++)
    if (digests.has(digestOf(images, index))) unseen.delete(pixelsOf(images, index))
  if (unseen.size === 0) throw invalidData({ path: listSome(paths) }, 'all its images are in the training data too')
  return indexesOf(test).filter(index => unseen.has(keys[index]!))
}

function requireAlike(held: LabelledImages, images: LabelledImages, paths: readonly string[]): void {
  const refuse = (problem: string): never => {
    throw invalidData({ path: listSome(paths) }, problem)
  }
  const sizeOf = ({ shape }: LabelledImages): string => `${shape[0]} by ${shape[1]}`
  if (held.count === 0) refuse('it has no images')
  if (sizeOf(held) !== sizeOf(images))
    refuse(`its images have ${sizeOf(held)} pixels, and those of the training data ${sizeOf(images)}`)
  if (held.classes > images.classes)
    refuse(`it has the label ${held.classes - 1}, and those of the training data end at ${images.classes - 1}`)
}

const indexesOf = ({ count }: LabelledImages): number[] => Array.from({ length: count }, (_, index) => index)

/** Returns an image's pixels as a string, which a set compares by its content. */
const pixelsOf = ({ pixels, inputs }: LabelledImages, index: number): string =>
  Buffer.from(pixels.buffer, pixels.byteOffset + index * inputs, inputs).toString('latin1')

/** Hashes every eleventh value of an image, which tells most images apart at a fraction of the cost of `pixelsOf`. */
function digestOf({ pixels, inputs }: LabelledImages, index: number): number {
  let digest = 0
  for (let at = index * inputs; at < (index + 1) * inputs; at += 11) digest = (Math.imul(digest, 31) + pixels[at]!) | 0
  return digest
}
