import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { random } from '../../core/math/random.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'

/** Whether a simulated run trains on labelled images that need no download. */
export const usesDrawnDigits = ({ data }: RunSpecification): boolean =>
  data.kind === 'images' && data.images === 'builtin:digits'

const COUNT = 6000
const SIDE = 10

/** The column, row, width and height of the seven segments. `DIGITS` says which of them each digit lights. */
const SEGMENTS = {
  a: [0, 0, 4, 1],
  b: [3, 0, 1, 4],
  c: [3, 3, 1, 4],
  d: [0, 6, 4, 1],
  e: [0, 3, 1, 4],
  f: [0, 0, 1, 4],
  g: [0, 3, 4, 1],
} as const
const DIGITS = ['abcdef', 'bc', 'abdeg', 'abcdg', 'bcfg', 'acdfg', 'acdefg', 'abc', 'abcdefg', 'abcdfg']

/** Writes noisy, shifted seven-segment digits, always the same, and returns the IDX files of images and labels. */
export async function writeDrawnDigits(folder: string): Promise<string[]> {
  const stream = random('drawn digits')
  const labels = Uint8Array.from({ length: COUNT }, () => stream.integer(DIGITS.length))
  const pixels = new Uint8ClampedArray(COUNT * SIDE * SIDE)
  for (const [image, label] of labels.entries()) {
    const corner = (image * SIDE + stream.integer(3)) * SIDE + 2 + stream.integer(2)
    for (const [name, [x, y, width, height]] of Object.entries(SEGMENTS)) {
      if (!DIGITS[label]!.includes(name)) continue
      for (let i = 0; i < width * height; i++)
        pixels[corner + (y + Math.floor(i / width)) * SIDE + x + (i % width)] = 200
    }
  }
  const noisy = new Uint8Array(pixels.map(value => value + 60 * stream.normal()))
  const files = { images: idx([COUNT, SIDE, SIDE], noisy), labels: idx([COUNT], labels) }
  for (const [name, content] of Object.entries(files)) await writeFile(join(folder, name), content)
  return Object.keys(files).map(name => join(folder, name))
}

/** Encodes bytes in the IDX format of MNIST. */
export function idx(shape: readonly number[], values: Uint8Array): Buffer {
  const header = Buffer.alloc(4 + 4 * shape.length)
  header.set([0, 0, 8, shape.length])
  for (const [i, size] of shape.entries()) header.writeUInt32BE(size, 4 + 4 * i)
  return Buffer.concat([header, values])
}
