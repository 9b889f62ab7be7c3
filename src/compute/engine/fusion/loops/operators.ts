import type { Block, Term } from './block.ts'

type Operator = (block: Block, ...operands: Term[]) => Term

const instruction =
  (name: string): Operator =>
  (block, ...operands) =>
    block.apply(name, ...operands)

/** 2^f for f in [-1/2, 1/2], highest power first: the polynomial of degree 5 with the smallest relative error, 9e-8, that is 1 at 0. */
const POWER_OF_TWO = [0.00132647272, 0.00967151281, 0.0555073374, 0.240222421, 0.693146978, 1]

/**
 * Adding this rounds a number n to an integer, and leaves the exponent bits of the float32 2^(n - 1) in the lowest
 * bits. 2^n itself would overflow before the result does.
 */
const ROUNDER = 1.5 * 2 ** 23 + 126

/** ln 2 in two parts, of which the first has so few bits that its product with an exponent is exact (Cody and Waite 1980). */
const LN2 = [0.693359375, Math.LN2 - 0.693359375]

/** Clamps x to a range. With the operands in this order, both operations preserve a NaN. */
const clamped = (block: Block, x: Term, least: number, most: number): Term =>
  block.apply('f32x4.pmax', block.apply('f32x4.pmin', x, block.constant(most)), block.constant(least))

/** The two factors of 2^(n + fraction). @param rounded n + `ROUNDER` */
function powerOfTwo(block: Block, rounded: Term, fraction: Term): [Term, Term] {
  const polynomial = POWER_OF_TWO.map(coefficient => block.constant(2 * coefficient)).reduce((sum, coefficient) =>
    block.apply('f32x4.relaxed_madd', sum, fraction, coefficient),
  )
  return [polynomial, block.apply('i32x4.shl', rounded, block.literal('(i32.const 23)'))]
}

/** Computes e^x with a relative error of at most 3e-7. Results below 2e-38 are 0. */
const exp: Operator = (block, given) => {
  const x = clamped(block, given, -87.5, 89)
  const rounded = block.apply('f32x4.relaxed_madd', x, block.constant(Math.LOG2E), block.constant(ROUNDER))
  const whole = block.apply('f32x4.sub', rounded, block.constant(ROUNDER))
  const rest = LN2.reduce((left, part) => block.apply('f32x4.relaxed_madd', whole, block.constant(-part), left), x)
  const fraction = block.apply('f32x4.mul', rest, block.constant(Math.LOG2E))
  return block.apply('f32x4.mul', ...powerOfTwo(block, rounded, fraction))
}

/**
 * Computes the sigmoid as 1 - 1 / (1 + e^x), to within 2e-7. Unlike 1 / (1 + e^-x) it is 0 far to the left, as in
 * onnxruntime: tiny values would make denormal numbers in later products, which are slow on some processors. An
 * absolute error allows a shorter way to e^x than `exp`.
 */
const sigmoid: Operator = (block, x) => {
  const one = block.constant(1)
  const exponent = clamped(block, block.apply('f32x4.mul', x, block.constant(Math.LOG2E)), -30, 30)
  const rounded = block.apply('f32x4.add', exponent, block.constant(ROUNDER))
  const fraction = block.apply('f32x4.sub', exponent, block.apply('f32x4.sub', rounded, block.constant(ROUNDER)))
  const denominator = block.apply('f32x4.relaxed_madd', ...powerOfTwo(block, rounded, fraction), one)
  return block.apply('f32x4.sub', one, block.apply('f32x4.div', one, denominator))
}

/** The elementwise operators that a loop can compute, in WebAssembly SIMD. */
export const operators: Readonly<Record<string, Operator>> = {
  Add: instruction('f32x4.add'),
  Div: instruction('f32x4.div'),
  Exp: exp,
  Mul: instruction('f32x4.mul'),
  Neg: instruction('f32x4.neg'),
  Reciprocal: (block, x) => block.apply('f32x4.div', block.constant(1), x),
  Sigmoid: sigmoid,
  Sqrt: instruction('f32x4.sqrt'),
  Sub: instruction('f32x4.sub'),
}
