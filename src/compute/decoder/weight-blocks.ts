/** Weights of a matrix as integers, in blocks that share a scale. The format is that of ONNX Runtime's operator MatMulNBits. */
export interface WeightBlocks {
  /** [outputs, blocks, bytes of a block], two codes in a byte for 4 bits. */
  codes: Uint8Array
  /** [outputs, blocks] */
  scales: Float32Array
  shape: readonly [outputs: number, blocks: number, bytes: number]
}

export type CodeBits = 4 | 8

/** The number of weights of one output that share a scale, as in GGUF's Q8_0 and Q4_0. */
export const BLOCK = 32

interface MatrixShape {
  inputs: number
  outputs: number
  /** Whether the values are stored as [outputs, inputs] instead of [inputs, outputs]. */
  transposed: boolean
}

/**
 * Rounds weights to the integers of each block. With 8 bits these are symmetric; with 4 bits the value of largest magnitude becomes -8,
 * so that one code more is used. Values that came from such blocks come out unchanged.
 */
export function quantize(
  values: Float32Array,
  { inputs, outputs, transposed }: MatrixShape,
  bits: CodeBits,
): WeightBlocks {
  const blocks = Math.ceil(inputs / BLOCK)
  const bytes = (BLOCK * bits) / 8
  const codes = new Uint8Array(outputs * blocks * bytes)
  const scales = new Float32Array(outputs * blocks)
  const [alongInputs, alongOutputs] = transposed ? [1, inputs] : [outputs, 1]
  const write = bits === 8 ? write8 : write4
  const shape = [outputs, blocks, bytes] as const
  if (transposed && inputs % BLOCK === 0) {
    // The values lie in the order of their blocks.
    const words = wordsOf(values)
    for (let at = 0; at < scales.length; at++) {
      scales[at] = scaleOf(words, at * BLOCK, bits)
      write(values, at * BLOCK, inverseOf(scales[at]!), codes, at * bytes)
    }
    return { codes, scales, shape }
  }
  const block = new Float32Array(BLOCK)
  const words = wordsOf(block)
  // Outputs change fastest, so that memory of both orders is read in rows.
  for (let b = 0; b < blocks; b++) {
    const length = Math.min(BLOCK, inputs - b * BLOCK)
    block.fill(0, length)
    for (let output = 0; output < outputs; output++) {
      const start = b * BLOCK * alongInputs + output * alongOutputs
      for (let i = 0; i < length; i++) block[i] = values[start + i * alongInputs]!
      const at = output * blocks + b
      scales[at] = scaleOf(words, 0, bits)
      write(block, 0, inverseOf(scales[at]!), codes, at * bytes)
    }
  }
  return { codes, scales, shape }
}

/** Replaces whole blocks by the values that their codes stand for in a GGUF file, whose scales are float16. */
export function roundBlocks(values: Float32Array, bits: CodeBits): void {
  const zero = 1 << (bits - 1)
  const words = wordsOf(values)
  for (let from = 0; from < values.length; from += BLOCK) {
    const scale = scaleOf(words, from, bits)
    const inverse = inverseOf(scale)
    const stored = Math.f16round(scale)
    for (let i = from; i < from + BLOCK; i++) {
      const code = (values[i]! * inverse + (zero + 0.5)) | 0
      values[i] = stored * (code - (code >> bits) - zero) // the shift clamps 16 to 15 without a branch
    }
  }
}

const wordsOf = (values: Float32Array): Int32Array => new Int32Array(values.buffer, values.byteOffset, values.length)
const inverseOf = (scale: number): number => (scale === 0 ? 0 : 1 / scale)

/** All bits of a float32 but its sign. */
const MAGNITUDE = 0x7fffffff
const float = new Float32Array(1)
const floatWord = wordsOf(float)

/**
 * Returns the scale of the block that begins at `from`. The bits of magnitudes order like integers, whose maximum needs
 * no branch. That makes quantizing twice as fast as comparing floats does.
 */
function scaleOf(words: Int32Array, from: number, bits: CodeBits): number {
  let largest = 0
  for (let i = 0; i < BLOCK; i++) {
    const lead = (largest - (words[from + i]! & MAGNITUDE)) | 0
    largest = (largest - (lead & (lead >> 31))) | 0
  }
  floatWord[0] = largest
  if (bits === 8) return Math.fround(float[0]! / 127)
  // With 4 bits the sign counts too, which is that of the first such value.
  let at = from
  while ((words[at]! & MAGNITUDE) !== largest) at++
  if (largest > 0) floatWord[0] = words[at]!
  return Math.fround(float[0]! / -8)
}

/** Writes the 8-bit codes of the block that begins at `from`. */
function write8(values: Float32Array, from: number, inverse: number, codes: Uint8Array, at: number): void {
  // The half makes this round, because typed arrays cut fractions off.
  for (let i = 0; i < BLOCK; i++) codes[at + i] = values[from + i]! * inverse + 128.5
}

function write4(values: Float32Array, from: number, inverse: number, codes: Uint8Array, at: number): void {
  const code = (i: number) => Math.min(15, values[from + i]! * inverse + 8.5)
  for (let i = 0; i < BLOCK; i += 2) codes[at + i / 2] = code(i) | (code(i + 1) << 4)
}
