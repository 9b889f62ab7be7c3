import { invalidData, listSome, plural } from '../files/invalid-data.ts'
import { skipWarnings } from '../files/survey-files.ts'
import { classOf, eachImage, findImages, noImages } from './find-images.ts'
import { DEFAULT_SIDE, type ImageFormat, imageFormatSettings, LONGEST_DEFAULT_SIDE } from './image-format.ts'
import { uprightSize } from './image-header.ts'

/** The most bytes of all class names. They travel in the run's specification, which has 64 KiB. */
const MAX_NAME_BYTES = 56_000
/** The bytes that a list item adds in run.yaml: indentation, dash, quotes and line end. */
const LIST_ITEM_BYTES = 9

/** Fills in what the user left open from the headers of the images. @throws MurmurError `CORPUS_MISSING`, `DATA_INVALID` */
export async function surveyImages(
  folders: readonly string[],
  directory: string,
  given: Partial<ImageFormat>,
  signal?: AbortSignal,
): Promise<ImageFormat> {
  const found = findImages(folders, directory)
  const names = new Set<string>()
  const sizes = new Map<string, number[]>()
  let color = false
  for await (const [file, header] of eachImage(found, each => each, { signal })) {
    names.add(classOf(file))
    sizes.set(`${uprightSize(header)}`, uprightSize(header))
    color ||= !header.isGrey
  }
  const [first] = sizes.values()
  if (!first) throw noImages(found)
  const classes = given.classes ?? [...names].sort()
  const bytes = Buffer.byteLength(classes.join('')) + LIST_ITEM_BYTES * classes.length
  if (bytes > MAX_NAME_BYTES || !imageFormatSettings.classes.safeParse(classes).success) {
    const expected =
      classes.length < 2
        ? 'at least two class folders, or all classes of the run in data.classes'
        : `class names without control characters, of at most ${MAX_NAME_BYTES} bytes as a list`
    const problem = `expected ${expected}, found images in ${plural(classes.length, 'folder')}: ${listSome(classes)}`
    throw invalidData({ path: listSome(folders) }, [problem, ...skipWarnings(found.skipped)].join('. '))
  }
  const size = sizes.size === 1 && Math.max(...first) <= LONGEST_DEFAULT_SIDE ? first : [DEFAULT_SIDE, DEFAULT_SIDE]
  return { classes, size: given.size ?? size, color: given.color ?? color }
}
