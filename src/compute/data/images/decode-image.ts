import { inflateSync } from 'node:zlib'
import jpeg from 'jpeg-js'
import { PNG } from 'pngjs'
import { type ImageHeader, MAX_MEGAPIXELS } from './image-header.ts'
import { type ImageShape, resize } from './resize.ts'

/** The upright image in this shape, a byte a value, with transparent parts on white. @throws Error if the file is damaged */
export function decodeImage(bytes: Buffer, header: ImageHeader, shape: ImageShape): Uint8Array {
  const [height, width, channels] = shape
  const pixels = flatten(decodeRgba(bytes, header), channels)
  // Turned last, when it is small.
  const size = header.orientation > 4 ? ([width, height] as const) : ([height, width] as const)
  return upright(resize(pixels, [header.height, header.width, channels], size), header.orientation, shape)
}

function decodeRgba(bytes: Buffer, { png, width, height, isRgb }: ImageHeader): Uint8Array {
  if (!png) {
    const limits = { maxResolutionInMP: MAX_MEGAPIXELS, maxMemoryUsageInMB: 30 * MAX_MEGAPIXELS }
    return jpeg.decode(bytes, { ...limits, useTArray: true, colorTransform: isRgb ? false : undefined }).data
  }
  // pngjs inflates interlaced files without a limit. Their passes add under two rows a row, each with a filter byte and padding.
  const least = height * (1 + Math.ceil((width * png.bitsPerPixel) / 8))
  const { length } = inflateSync(Buffer.concat(png.compressed), { maxOutputLength: least + 4 * height + 16 })
  if (length < least) throw new RangeError(`Expected ${least} bytes of pixels, got ${length}`)
  return PNG.sync.read(bytes.subarray(0, png.end)).data
}

/** Converts RGBA to RGB, or to the luma of ITU-R BT.601. */
function flatten(rgba: Uint8Array, channels: number): Uint8Array {
  const pixels = new Uint8Array((rgba.length / 4) * channels)
  for (let from = 0, to = 0; from < rgba.length; from += 4) {
    const opacity = rgba[from + 3]! / 255
    for (let channel = 0; channel < channels; channel++) {
      const value =
        channels === 1 ? 0.299 * rgba[from]! + 0.587 * rgba[from + 1]! + 0.114 * rgba[from + 2]! : rgba[from + channel]!
      pixels[to++] = Math.round(255 + (value - 255) * opacity)
    }
  }
  return pixels
}

function upright(stored: Uint8Array, orientation: number, [height, width, channels]: ImageShape): Uint8Array {
  if (orientation === 1) return stored
  const flipsX = [2, 3, 6, 7].includes(orientation)
  const flipsY = [3, 4, 7, 8].includes(orientation)
  return stored.map((_, i) => {
    const pixel = Math.floor(i / channels)
    const x = flipsX ? width - 1 - (pixel % width) : pixel % width
    const y = flipsY ? height - 1 - Math.floor(pixel / width) : Math.floor(pixel / width)
    return stored[(orientation > 4 ? x * height + y : y * width + x) * channels + (i % channels)]!
  })
}
