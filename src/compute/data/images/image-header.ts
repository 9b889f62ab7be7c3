import { startsWith } from '../files/decode-text.ts'

/** What a PNG or JPEG file says about its pixels. Width and height are as stored, before the orientation is applied. */
export interface ImageHeader {
  width: number
  height: number
  isGrey: boolean
  /** EXIF orientation, 1 to 8. */
  orientation: number
  png?: { bitsPerPixel: number; compressed: Buffer[]; end: number }
  /** Whether the file is a JPEG that stores RGB instead of YCbCr. */
  isRgb?: boolean
}

/** An image that cannot be used. The message is the reason for which its file is skipped. */
export class UnusableImage extends Error {}

/** The largest image. Decoding takes up to 30 bytes a pixel. */
export const MAX_MEGAPIXELS = 64

/** The samples in a pixel, by PNG colour type. */
const SAMPLES: Readonly<Record<number, number>> = { 0: 1, 2: 3, 3: 1, 4: 2, 6: 4 }
const JPEG = { baseline: 0xc0, progressive: 0xc2, scan: 0xda, exif: 0xe1, adobe: 0xee, padding: 0xff }
const ORIENTATION_TAG = 0x0112

/**
 * Reads an image's header. The content decides the format, because scraped images often have the wrong extension.
 * @throws UnusableImage, or RangeError if the file is damaged
 */
export function imageHeader(bytes: Buffer): ImageHeader {
  const isPng = startsWith(bytes, '\x89PNG')
  if (!isPng && !startsWith(bytes, '\xff\xd8\xff')) throw new UnusableImage('not PNG or JPEG')
  const header = isPng ? pngHeader(bytes) : jpegHeader(bytes)
  const pixels = header.width * header.height
  if (pixels === 0) throw new RangeError('Expected an image with pixels')
  if (pixels > MAX_MEGAPIXELS * 1e6) throw new UnusableImage(`over ${MAX_MEGAPIXELS} megapixels`)
  return header
}

/** Height and width as a viewer shows them. */
export const uprightSize = ({ width, height, orientation }: ImageHeader): [number, number] =>
  orientation > 4 ? [width, height] : [height, width]

function pngHeader(bytes: Buffer): ImageHeader {
  const compressed: Buffer[] = []
  let orientation = 1
  let end = 8
  for (let type = ''; type !== 'IEND'; ) {
    const length = bytes.readUInt32BE(end)
    type = bytes.toString('latin1', end + 4, end + 8)
    if ((type === 'IHDR') !== (end === 8)) throw new RangeError('Expected one IHDR chunk, at the start')
    const content = bytes.subarray(end + 8, end + 8 + length)
    if (type === 'IDAT') compressed.push(content)
    if (type === 'eXIf') orientation = exifOrientation(content)
    end += length + 12
  }
  const colourType = bytes.readUInt8(25)
  return {
    width: bytes.readUInt32BE(16),
    height: bytes.readUInt32BE(20),
    isGrey: colourType === 0 || colourType === 4,
    orientation,
    png: { bitsPerPixel: Math.min(16, bytes.readUInt8(24)) * (SAMPLES[colourType] ?? 0), compressed, end },
  }
}

function jpegHeader(bytes: Buffer): ImageHeader {
  let frame: Buffer | undefined
  let orientation = 1
  let isRgb = false
  for (let at = 2; ; ) {
    while (bytes[at + 1] === JPEG.padding) at++
    const marker = bytes.readUInt8(at + 1)
    if (marker === JPEG.scan) break
    const end = at + 2 + bytes.readUInt16BE(at + 2)
    const content = bytes.subarray(at + 4, end)
    if (marker >= JPEG.baseline && marker <= JPEG.progressive) frame = content
    if (marker === JPEG.exif && startsWith(content, 'Exif\0')) orientation = exifOrientation(content.subarray(6))
    if (marker === JPEG.adobe && startsWith(content, 'Adobe')) isRgb = content[11] === 0
    at = end
  }
  if (frame?.[0] !== 8) throw new UnusableImage('12-bit, lossless or arithmetic JPEG')
  return { width: frame.readUInt16BE(3), height: frame.readUInt16BE(1), isGrey: frame[5] === 1, orientation, isRgb }
}

function exifOrientation(tiff: Buffer): number {
  const view = new DataView(tiff.buffer, tiff.byteOffset, tiff.length)
  const isLittleEndian = startsWith(tiff, 'II')
  const short = (at: number): number => view.getUint16(at, isLittleEndian)
  try {
    const directory = view.getUint32(4, isLittleEndian)
    for (let i = 0, at = directory + 2; i < short(directory); i++, at += 12) {
      if (short(at) === ORIENTATION_TAG && short(at + 8) >= 1 && short(at + 8) <= 8) return short(at + 8)
    }
  } catch {
    // Viewers ignore damaged metadata too.
  }
  return 1
}
