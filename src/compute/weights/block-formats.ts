import { freeBytes } from '../../core/bytes/raw-bytes.ts'
import { BLOCK, quantize } from '../decoder/weight-blocks.ts'

/**
 * How GGUF stores the values of a tensor (github.com/ggml-org/llama.cpp, ggml-quants.c): in blocks that each have
 * `values` values in `bytes` bytes, with their own scale.
 */
export interface BlockFormat {
  name: string
  values: number
  bytes: number
  /** Converts whole blocks to float32. Absent where that is not supported. */
  decode?(blocks: DataView, into: Float32Array): void
  /** Rounds values to whole blocks. Absent where that is not supported. */
  encode?(values: Float32Array, into: DataView): void
}

/** Decodes the block that begins at byte `at` into the values from index `to` on. */
type DecodeBlock = (blocks: DataView, at: number, into: Float32Array, to: number) => void

function blocksOf(name: string, values: number, bytes: number, decodeBlock: DecodeBlock): BlockFormat {
  const decode = (blocks: DataView, into: Float32Array) => {
    for (let at = 0, to = 0; to < into.length; at += bytes, to += values) decodeBlock(blocks, at, into, to)
  }
  return { name, values, bytes, decode }
}

const half = (blocks: DataView, at: number): number => blocks.getFloat16(at, true)

/**
 * Returns a format with values of 4 or 5 bits, either above a minimum or around zero. The low halves of the bytes come
 * first, then the high ones, and fifth bits are stored apart.
 */
function nibbles(name: string, { fifth, minimum }: { fifth: boolean; minimum: boolean }): BlockFormat {
  const high = minimum ? 4 : 2
  const low = high + (fifth ? 4 : 0)
  return blocksOf(name, 32, low + 16, (blocks, at, into, to) => {
    const scale = half(blocks, at)
    const least = minimum ? half(blocks, at + 2) : scale * (fifth ? -16 : -8)
    const bits = fifth ? blocks.getUint32(at + high, true) : 0
    for (let i = 0; i < 16; i++) {
      const pair = blocks.getUint8(at + low + i)
      into[to + i] = scale * ((pair & 15) | (((bits >>> i) & 1) << 4)) + least
      into[to + 16 + i] = scale * ((pair >>> 4) | (((bits >>> (i + 16)) & 1) << 4)) + least
    }
  })
}

/**
 * Returns a format with 256 values of 4 or 5 bits in 8 groups, whose scales and minima have 6 bits each, packed in 12
 * bytes.
 */
function nibbleGroups(name: string, fifth: boolean): BlockFormat {
  const low = 16 + (fifth ? 32 : 0)
  return blocksOf(name, 256, low + 128, (blocks, at, into, to) => {
    const [scale, minimum] = [half(blocks, at), half(blocks, at + 2)]
    for (let group = 0; group < 8; group++) {
      const packed = sixBits(blocks, at + 4, group)
      const [step, least] = [scale * packed.scale, minimum * packed.minimum]
      for (let i = 0; i < 32; i++) {
        const pair = blocks.getUint8(at + low + 32 * (group >>> 1) + i)
        const bit = fifth ? (blocks.getUint8(at + 16 + i) >>> group) & 1 : 0
        into[to + 32 * group + i] = step * ((group & 1 ? pair >>> 4 : pair & 15) | (bit << 4)) - least
      }
    }
  })
}

/**
 * Unpacks a group's scale and minimum. The upper two bits of the last four groups lie in the bytes of the first four.
 */
function sixBits(blocks: DataView, at: number, group: number): { scale: number; minimum: number } {
  const byte = (i: number) => blocks.getUint8(at + i)
  if (group < 4) return { scale: byte(group) & 63, minimum: byte(group + 4) & 63 }
  const low = byte(group + 4)
  return {
    scale: (low & 15) | ((byte(group - 4) >>> 6) << 4),
    minimum: (low >>> 4) | ((byte(group) >>> 6) << 4),
  }
}

/**
 * Decodes Q6_K, which has 256 values of 6 bits: the lower four bits, the upper two, then a scale of 8 bits for every 16
 * values.
 */
const sixBitGroups: DecodeBlock = (blocks, at, into, to) => {
  const scale = half(blocks, at + 208)
  for (let i = 0; i < 256; i++) {
    const [side, quarter, column] = [i >>> 7, (i >>> 5) & 3, i & 31]
    const pair = blocks.getUint8(at + 64 * side + 32 * (quarter & 1) + column)
    const upper = (blocks.getUint8(at + 128 + 32 * side + column) >>> (2 * quarter)) & 3
    const value = ((quarter < 2 ? pair & 15 : pair >>> 4) | (upper << 4)) - 32
    into[to + i] = scale * blocks.getInt8(at + 192 + (i >>> 4)) * value
  }
}

/** Returns the 2-bit value `i` of 256 in 64 bytes. A byte holds four values that are 32 apart. */
const twoBits = (blocks: DataView, at: number, i: number): number =>
  (blocks.getUint8(at + 32 * (i >>> 7) + (i & 31)) >>> (2 * ((i >>> 5) & 3))) & 3

/** Decodes Q2_K, which has 16 groups of 16 values of 2 bits. Each group has a scale and a minimum of 4 bits. */
const twoBitGroups: DecodeBlock = (blocks, at, into, to) => {
  const [scale, minimum] = [half(blocks, at + 80), half(blocks, at + 82)]
  for (let i = 0; i < 256; i++) {
    const packed = blocks.getUint8(at + (i >>> 4))
    into[to + i] = scale * (packed & 15) * twoBits(blocks, at + 16, i) - minimum * (packed >>> 4)
  }
}

/**
 * Decodes Q3_K, which has 16 groups of 16 values of 3 bits: the third bits, the lower two bits, then each group's scale
 * in 4 + 2 bits.
 */
const threeBitGroups: DecodeBlock = (blocks, at, into, to) => {
  const scale = half(blocks, at + 108)
  for (let group = 0; group < 16; group++) {
    const low = (blocks.getUint8(at + 96 + (group & 7)) >>> (4 * (group >>> 3))) & 15
    const high = (blocks.getUint8(at + 104 + (group & 3)) >>> (2 * (group >>> 2))) & 3
    const step = scale * ((low | (high << 4)) - 32)
    for (let i = 16 * group; i < 16 * group + 16; i++) {
      const third = (blocks.getUint8(at + (i & 31)) >>> (i >>> 5)) & 1
      into[to + i] = step * ((twoBits(blocks, at + 32, i) | (third << 2)) - 4)
    }
  }
}

/** What the codes of the IQ4 formats stand for: denser near zero, where most weights are. */
const LEVELS = Int8Array.of(-127, -104, -83, -65, -49, -35, -22, -10, 1, 13, 25, 38, 53, 69, 89, 113)

/** Decodes a run of 32 IQ4 codes with one scale. */
function levelRun(
  blocks: DataView,
  { at, to, scale }: Record<'at' | 'to' | 'scale', number>,
  into: Float32Array,
): void {
  for (let i = 0; i < 16; i++) {
    const pair = blocks.getUint8(at + i)
    into[to + i] = scale * LEVELS[pair & 15]!
    into[to + 16 + i] = scale * LEVELS[pair >>> 4]!
  }
}

const levels: DecodeBlock = (blocks, at, into, to) =>
  levelRun(blocks, { at: at + 2, to, scale: half(blocks, at) }, into)

/** Decodes IQ4_XS, which has 8 runs whose scales have 2 + 4 bits. */
const levelGroups: DecodeBlock = (blocks, at, into, to) => {
  const [common, highs, lows] = [half(blocks, at), blocks.getUint16(at + 2, true), blocks.getUint32(at + 4, true)]
  for (let group = 0; group < 8; group++) {
    const own = ((lows >>> (4 * group)) & 15) | (((highs >>> (2 * group)) & 3) << 4)
    levelRun(blocks, { at: at + 8 + 16 * group, to: to + 32 * group, scale: common * (own - 32) }, into)
  }
}

const eightBits: DecodeBlock = (blocks, at, into, to) => {
  const scale = half(blocks, at)
  for (let i = 0; i < 32; i++) into[to + i] = scale * blocks.getInt8(at + 2 + i)
}

/** Returns the bits of values in float16. Converting a whole array is several times as fast as `setFloat16`. */
const halvesOf = (values: Float32Array): Uint16Array => new Uint16Array(new Float16Array(values).buffer)

/**
 * Encodes Q8_0. It rounds as the inference decoder's `quantize` does, which therefore finds the same integers in such
 * blocks again.
 */
const toEightBits = (values: Float32Array, into: DataView): void => {
  const { codes, scales } = quantize(values, { inputs: values.length, outputs: 1, transposed: true }, 8)
  const [halves, words] = [halvesOf(scales), new Int32Array(codes.buffer)]
  for (let block = 0; block < scales.length; block++) {
    into.setUint16(34 * block, halves[block]!, true)
    // Flipping a byte's highest bit subtracts 128, here from four codes at once.
    for (let i = 0; i < 8; i++) into.setInt32(34 * block + 2 + 4 * i, words[8 * block + i]! ^ 0x80808080, true)
  }
  freeBytes(codes)
}

/**
 * Encodes Q4_0, and rounds as `quantize` does too. That packs neighbouring values into a byte, but the file packs
 * values that are half a block apart.
 */
const toNibbles = (values: Float32Array, into: DataView): void => {
  const { codes, scales } = quantize(values, { inputs: values.length, outputs: 1, transposed: true }, 4)
  const code = (i: number) => (codes[i >>> 1]! >>> (4 * (i & 1))) & 15
  const halves = halvesOf(scales)
  for (let block = 0; block < scales.length; block++) {
    into.setUint16(18 * block, halves[block]!, true)
    for (let i = 0; i < 16; i++) {
      const low = BLOCK * block + i
      into.setUint8(18 * block + 2 + i, code(low) | (code(low + 16) << 4))
    }
  }
  freeBytes(codes)
}

type ReadSingle = (blocks: DataView, at: number) => number

/** Returns a format with one value in a block, as in a typed array. Its encoder needs aligned bytes. */
const single = (name: string, Values: typeof Float32Array | typeof Float16Array, read: ReadSingle): BlockFormat => ({
  ...blocksOf(name, 1, Values.BYTES_PER_ELEMENT, (blocks, at, into, to) => {
    into[to] = read(blocks, at)
  }),
  encode: (values, into) => new Values(into.buffer as ArrayBuffer, into.byteOffset, values.length).set(values),
})

/** Decodes BF16, which is the upper half of a float32. */
const upperHalf: DecodeBlock = (blocks, at, into, to) => {
  whole.setUint16(2, blocks.getUint16(at, true), true)
  into[to] = whole.getFloat32(0, true)
}

const whole = new DataView(new ArrayBuffer(4))

const bitsOf = (values: Float32Array): Uint32Array => new Uint32Array(values.buffer, values.byteOffset, values.length)

/** Encodes BF16. It rounds to the nearest, and ties to even, as PyTorch does. */
function toUpperHalves(values: Float32Array, into: DataView): void {
  const bits = bitsOf(values)
  for (let i = 0; i < bits.length; i++)
    into.setUint16(2 * i, (bits[i]! + 0x7fff + ((bits[i]! >>> 16) & 1)) >>> 16, true)
}

/** Returns GGUF's number of the smallest format that holds these values exactly. */
export function losslessFormat(values: Float32Array): number {
  const bits = bitsOf(values)
  let used = 0
  for (let i = 0; i < bits.length; i++) used |= bits[i]!
  if ((used & 0xffff) === 0) return formatNumbers.BF16
  return values.every(value => Math.f16round(value) === value) ? formatNumbers.F16 : formatNumbers.F32
}

/** GGUF's type numbers of the formats that murmur writes. */
export const formatNumbers = { F32: 0, F16: 1, Q4_0: 2, Q8_0: 8, BF16: 30 } as const

/** The formats that murmur reads, by their type numbers in a GGUF file. */
export const blockFormats: Readonly<Record<number, BlockFormat>> = {
  0: single('F32', Float32Array, (blocks, at) => blocks.getFloat32(at, true)),
  1: single('F16', Float16Array, half),
  2: { ...nibbles('Q4_0', { fifth: false, minimum: false }), encode: toNibbles },
  3: nibbles('Q4_1', { fifth: false, minimum: true }),
  6: nibbles('Q5_0', { fifth: true, minimum: false }),
  7: nibbles('Q5_1', { fifth: true, minimum: true }),
  8: { ...blocksOf('Q8_0', 32, 34, eightBits), encode: toEightBits },
  10: blocksOf('Q2_K', 256, 84, twoBitGroups),
  11: blocksOf('Q3_K', 256, 110, threeBitGroups),
  12: nibbleGroups('Q4_K', false),
  13: nibbleGroups('Q5_K', true),
  14: blocksOf('Q6_K', 256, 210, sixBitGroups),
  20: blocksOf('IQ4_NL', 32, 18, levels),
  23: blocksOf('IQ4_XS', 256, 136, levelGroups),
  30: { ...blocksOf('BF16', 1, 2, upperHalf), encode: toUpperHalves },
}

/** Formats that are known by name only. */
const unsupported: Readonly<Record<number, string>> = {
  16: 'IQ2_XXS',
  17: 'IQ2_XS',
  18: 'IQ3_XXS',
  19: 'IQ1_S',
  21: 'IQ3_S',
  22: 'IQ2_S',
  29: 'IQ1_M',
  34: 'TQ1_0',
  35: 'TQ2_0',
  39: 'MXFP4',
}

export const formatName = (type: number): string => unsupported[type] ?? `type ${type}`
