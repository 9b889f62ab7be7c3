import prettyBytes from 'pretty-bytes'
import { sha256Of } from '../../../core/bytes/sha256.ts'
import { MurmurError } from '../../../core/errors.ts'
import { obtainableMemory } from '../../../core/machine/free-memory.ts'
import type { CorpusDocument, SkippedFile } from '../documents/corpus-document.ts'
import { invalidData, listSome, plural } from '../files/invalid-data.ts'
import { skipWarnings } from '../files/survey-files.ts'
import type { Omissions } from '../omissions.ts'
import type { OpenDataInit } from '../open-data.ts'
import { decodeImage } from './decode-image.ts'
import { classOf, eachImage, findImages, type ImageFiles, noImages } from './find-images.ts'
import type { LabelledImages } from './image-batches.ts'
import type { ImageFormat } from './image-format.ts'
import { type ImageHeader, uprightSize } from './image-header.ts'
import type { ImageShape } from './resize.ts'

/**
 * Decodes class folders into memory. Images with the same pixels count once, so none is both trained on and held out.
 * @throws MurmurError `CORPUS_MISSING`, `DATA_INVALID` for a class that the run lacks, `USAGE` if they do not fit
 */
export async function readImageFolders(
  folders: readonly string[],
  { classes, size, color }: ImageFormat,
  { directory, validationPaths, cache }: Pick<OpenDataInit, 'directory' | 'validationPaths' | 'cache'>,
): Promise<LabelledImages> {
  const shape: ImageShape = [size[0]!, size[1]!, color ? 3 : 1]
  const inputs = shape[0] * shape[1] * shape[2]
  const sets = [...(validationPaths ? [validationPaths] : []), folders].map(paths => findImages(paths, directory))
  const pixels = allocate(
    sets.reduce((sum, { files }) => sum + files.length, 0),
    inputs,
  )
  const labelOf = labeller(classes)
  const labels: number[] = []
  const seen = new Map<string, number>()
  const changed = { resized: 0, greyed: 0 }
  const decode = (header: ImageHeader, bytes: Buffer) => ({ header, image: decodeImage(bytes, header, shape) })
  let start = 0
  for (const set of sets) {
    start = labels.length
    for await (const [file, { header, image }] of eachImage(set, decode, cache)) {
      const label = labelOf(file)
      const hash = sha256Of(image)
      const twin = seen.get(hash)
      if (twin !== undefined) {
        const reason = twin < start ? 'also in the validation set' : 'duplicate'
        set.skipped.push({ path: file.path, reason: labels[twin] === label ? reason : 'also in another class' })
        continue
      }
      changed.resized += Number(`${uprightSize(header)}` !== `${size}`)
      changed.greyed += Number(!color && !header.isGrey)
      seen.set(hash, labels.length)
      pixels.set(image, labels.length * inputs)
      labels.push(label)
    }
    if (labels.length === start) throw noImages(set)
  }
  const present = new Set(labels.slice(start))
  const absent = classes.filter((_, label) => !present.has(label))
  const warnings = [
    ...skipWarnings(sets.flatMap(({ skipped }) => skipped)),
    changed.resized > 0 && `Resized ${plural(changed.resized, 'image')} to ${size.join(' by ')} pixels (data.size)`,
    changed.greyed > 0 && `Converted ${plural(changed.greyed, 'image')} to grey (data.color)`,
    absent.length > 0 && `No images here of the run's classes ${listSome(absent)}`,
  ].filter(line => line !== false)
  const count = labels.length
  return {
    count,
    shape,
    inputs,
    classes: classes.length,
    pixels: pixels.subarray(0, count * inputs),
    labels: Uint16Array.from(labels),
    heldOut: start,
    warnings,
    omissions: omissionsOf(
      sets.at(-1)!,
      count - start,
      new Set(Array.from(present, label => classes[label]!.normalize())),
    ),
  }
}

const IMAGE_NAME = /\.(png|jpe?g|jfif|gif|bmp|webp|tiff?|hei[cf]|avif|dcm|p[bgp]m)$/i

/** Copies are no loss, and neither are the notes and thumbnail caches that lie among images. */
function omissionsOf({ files, skipped }: ImageFiles, read: number, present: ReadonlySet<string>): Omissions {
  const isLost = ({ path, reason }: SkippedFile): boolean =>
    IMAGE_NAME.test(path) && !/^(duplicate|also in)/.test(reason)
  const lost = new Set(skipped.filter(isLost).map(({ path }) => path))
  const affected = new Set(files.filter(({ path }) => lost.has(path)).map(classOf))
  return { read, lost: lost.size, wholes: Array.from(affected.difference(present), name => `the class ${name}`) }
}

function labeller(classes: readonly string[]): (file: CorpusDocument) => number {
  const labels = new Map(classes.map((name, label) => [name.normalize(), label]))
  return file => {
    const label = labels.get(classOf(file))
    if (label !== undefined) return label
    const problem = `the run has no class ${classOf(file)}, only ${listSome(classes, 20)}: rename or remove the folder, or start a run with it in data.classes`
    throw invalidData({ path: file.path }, problem)
  }
}

function allocate(count: number, inputs: number): Uint8Array {
  const needed = count * inputs
  const available = obtainableMemory()
  if (needed <= available) return new Uint8Array(needed)
  throw new MurmurError({
    code: 'USAGE',
    message: `${count} images need ${prettyBytes(needed)} of memory, and ${prettyBytes(available)} are available: lower data.size`,
    details: { needed, available },
  })
}
