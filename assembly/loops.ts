/**
 * The loops over parameter vectors in WebAssembly SIMD, for the vectors of an arena (src/core/vectors/arena.ts). Addresses are
 * in bytes, counts in float32 values; nothing needs alignment. The caller of every loop has a reference in TypeScript
 * that gives bit-identical results: the same float32 operations in the same order, and sums in the same lanes.
 *
 * AssemblyScript, without its runtime: `npm run simd` compiles it into src/core/simd/module.ts.
 */

/** Values that share a scale in an int8 encoding, and an error bound in a correction. */
const BLOCK: i32 = 256
const INFINITY_BITS: i32 = 0x7f800000
const MAGNITUDE_BITS: i32 = 0x7fffffff

// Operands that are the same for every lane. They are exported variables, because V8 (13.6) creates a constant vector
// again in each iteration, which takes longer than the operation itself; it keeps variables in registers.
/** All bits but the sign. */
export let magnitudes: i32 = MAGNITUDE_BITS
export let signs: i32 = i32.MIN_VALUE
export let lowestBytes: i32 = 0xff
export let half: f32 = 0.5
export let hashFactor: i32 = 0x9e3779b1
/** Added to a number of magnitude below 2^22, it puts the nearest integer, ties to even, into the lowest bits. */
export let rounder: f32 = 12582912 // 1.5 * 2^23
// For half precision numbers, "halves", in units of which a block's largest value is 2^15.
/** 2^-29 of the largest value: below it, halves are subnormal. */
export let subnormals: i32 = 0x31000000
/** 2^-16. Added to such a value, it rounds it to a multiple of the least half, with the half in the lowest bits. */
export let alignment: f32 = 1.52587890625e-5
/** From a float's exponent to that of a half, and almost half of a half's last bit, for rounding. */
export let rebiased: i32 = 0xfff - (97 << 23)
/** All bits but the sign. */
export let halfMagnitudes: i32 = 0x7fff
/** 2^15. No encoder writes a larger half. */
export let mostHalf: i32 = 0x7800
/** 2^97. Turns the bits of a half, at the place of a float's, into its value in units of the largest. */
export let rescaling: f32 = 1.5845632502852868e29

/** See src/compute/optim/adamw.ts. */
export function adamw(
  parameters: usize,
  gradients: usize,
  moment1: usize,
  moment2: usize,
  count: i32,
  scale: f32,
  beta1: f32,
  gain1: f32,
  beta2: f32,
  gain2: f32,
  meanGain: f32,
  epsilon: f32,
  rate: f32,
  decay: f32,
): void {
  const scales = f32x4.splat(scale)
  const betas1 = f32x4.splat(beta1)
  const gains1 = f32x4.splat(gain1)
  const betas2 = f32x4.splat(beta2)
  const gains2 = f32x4.splat(gain2)
  const meanGains = f32x4.splat(meanGain)
  const epsilons = f32x4.splat(epsilon)
  const rates = f32x4.splat(rate)
  const decays = f32x4.splat(decay)
  for (; count >= 4; count -= 4) {
    const g = f32x4.mul(v128.load(gradients), scales)
    const m = f32x4.add(f32x4.mul(betas1, v128.load(moment1)), f32x4.mul(gains1, g))
    const own = f32x4.add(f32x4.mul(betas2, v128.load(moment2)), f32x4.mul(f32x4.mul(gains2, g), g))
    const v = f32x4.add(own, f32x4.mul(f32x4.mul(meanGains, m), m))
    const w = v128.load(parameters)
    v128.store(moment1, m)
    v128.store(moment2, v)
    const direction = f32x4.div(f32x4.mul(rates, m), f32x4.add(f32x4.sqrt(v), epsilons))
    v128.store(parameters, f32x4.sub(w, f32x4.add(direction, f32x4.mul(decays, w))))
    parameters += 16
    gradients += 16
    moment1 += 16
    moment2 += 16
  }
  for (; count > 0; count--) {
    const g: f32 = load<f32>(gradients) * scale
    const m: f32 = beta1 * load<f32>(moment1) + gain1 * g
    const v: f32 = beta2 * load<f32>(moment2) + gain2 * g * g + meanGain * m * m
    const w = load<f32>(parameters)
    store<f32>(moment1, m)
    store<f32>(moment2, v)
    store<f32>(parameters, w - ((rate * m) / (sqrt<f32>(v) + epsilon) + decay * w))
    parameters += 4
    gradients += 4
    moment1 += 4
    moment2 += 4
  }
}

/** See src/compute/optim/sgd.ts. */
export function momentum(
  parameters: usize,
  gradients: usize,
  velocity: usize,
  count: i32,
  scale: f32,
  keep: f32,
  rate: f32,
): void {
  const scales = f32x4.splat(scale)
  const keeps = f32x4.splat(keep)
  const rates = f32x4.splat(rate)
  for (; count >= 4; count -= 4) {
    const v = f32x4.add(f32x4.mul(keeps, v128.load(velocity)), f32x4.mul(scales, v128.load(gradients)))
    v128.store(velocity, v)
    v128.store(parameters, f32x4.sub(v128.load(parameters), f32x4.mul(rates, v)))
    parameters += 16
    gradients += 16
    velocity += 16
  }
  for (; count > 0; count--) {
    const v: f32 = keep * load<f32>(velocity) + scale * load<f32>(gradients)
    store<f32>(velocity, v)
    store<f32>(parameters, load<f32>(parameters) - rate * v)
    parameters += 4
    gradients += 4
    velocity += 4
  }
}

/** The two must not overlap. */
export function copy(target: usize, values: usize, count: i32): void {
  for (; count >= 16; count -= 16) {
    v128.store(target, v128.load(values))
    v128.store(target, v128.load(values, 16), 16)
    v128.store(target, v128.load(values, 32), 32)
    v128.store(target, v128.load(values, 48), 48)
    target += 64
    values += 64
  }
  memory.copy(target, values, count << 2)
}

/** target = a + scale * b, the triad of STREAM (McCalpin 1995); `target` may be `a` or `b`. */
export function triad(target: usize, a: usize, b: usize, count: i32, scale: f32): void {
  const scales = f32x4.splat(scale)
  for (; count >= 4; count -= 4) {
    v128.store(target, f32x4.add(v128.load(a), f32x4.mul(scales, v128.load(b))))
    target += 16
    a += 16
    b += 16
  }
  for (; count > 0; count--) {
    store<f32>(target, load<f32>(a) + scale * load<f32>(b))
    target += 4
    a += 4
    b += 4
  }
}

/** target += scale * (a - b) */
export function addDifference(target: usize, a: usize, b: usize, count: i32, scale: f32): void {
  const scales = f32x4.splat(scale)
  for (; count >= 4; count -= 4) {
    v128.store(target, f32x4.add(v128.load(target), f32x4.mul(scales, f32x4.sub(v128.load(a), v128.load(b)))))
    target += 16
    a += 16
    b += 16
  }
  for (; count > 0; count--) {
    store<f32>(target, load<f32>(target) + scale * (load<f32>(a) - load<f32>(b)))
    target += 4
    a += 4
    b += 4
  }
}

/** target = keep * target + scale * values */
export function blend(target: usize, values: usize, count: i32, keep: f32, scale: f32): void {
  const keeps = f32x4.splat(keep)
  const scales = f32x4.splat(scale)
  for (; count >= 4; count -= 4) {
    v128.store(target, f32x4.add(f32x4.mul(keeps, v128.load(target)), f32x4.mul(scales, v128.load(values))))
    target += 16
    values += 16
  }
  for (; count > 0; count--) {
    store<f32>(target, keep * load<f32>(target) + scale * load<f32>(values))
    target += 4
    values += 4
  }
}

function upper(values: v128): v128 {
  return f64x2.promote_low_f32x4(
    i8x16.shuffle(values, values, 8, 9, 10, 11, 12, 13, 14, 15, 8, 9, 10, 11, 12, 13, 14, 15),
  )
}

/** In double precision, with eight partial sums. */
export function sumOfSquares(values: usize, count: i32): f64 {
  let ab = f64x2.splat(0)
  let cd = f64x2.splat(0)
  let ef = f64x2.splat(0)
  let gh = f64x2.splat(0)
  for (; count >= 8; count -= 8) {
    const first = v128.load(values)
    const second = v128.load(values, 16)
    const p = f64x2.promote_low_f32x4(first)
    const q = upper(first)
    const r = f64x2.promote_low_f32x4(second)
    const s = upper(second)
    ab = f64x2.add(ab, f64x2.mul(p, p))
    cd = f64x2.add(cd, f64x2.mul(q, q))
    ef = f64x2.add(ef, f64x2.mul(r, r))
    gh = f64x2.add(gh, f64x2.mul(s, s))
    values += 32
  }
  let rest: f64 = 0
  for (; count > 0; count--) {
    const value: f64 = load<f32>(values)
    rest += value * value
    values += 4
  }
  const sums = f64x2.add(f64x2.add(ab, ef), f64x2.add(cd, gh))
  return f64x2.extract_lane(sums, 0) + f64x2.extract_lane(sums, 1) + rest
}

/** In the same way. */
export function dotProduct(a: usize, b: usize, count: i32): f64 {
  let ab = f64x2.splat(0)
  let cd = f64x2.splat(0)
  let ef = f64x2.splat(0)
  let gh = f64x2.splat(0)
  for (; count >= 8; count -= 8) {
    const p = v128.load(a)
    const q = v128.load(b)
    const r = v128.load(a, 16)
    const s = v128.load(b, 16)
    ab = f64x2.add(ab, f64x2.mul(f64x2.promote_low_f32x4(p), f64x2.promote_low_f32x4(q)))
    cd = f64x2.add(cd, f64x2.mul(upper(p), upper(q)))
    ef = f64x2.add(ef, f64x2.mul(f64x2.promote_low_f32x4(r), f64x2.promote_low_f32x4(s)))
    gh = f64x2.add(gh, f64x2.mul(upper(r), upper(s)))
    a += 32
    b += 32
  }
  let rest: f64 = 0
  for (; count > 0; count--) {
    rest += <f64>load<f32>(a) * <f64>load<f32>(b)
    a += 4
    b += 4
  }
  const sums = f64x2.add(f64x2.add(ab, ef), f64x2.add(cd, gh))
  return f64x2.extract_lane(sums, 0) + f64x2.extract_lane(sums, 1) + rest
}

/** In single precision, with sixteen partial sums. `count` is a multiple of 16. */
export function roughSumOfSquares(values: usize, count: i32): f64 {
  let a = f32x4.splat(0)
  let b = f32x4.splat(0)
  let c = f32x4.splat(0)
  let d = f32x4.splat(0)
  for (; count > 0; count -= 16) {
    a = f32x4.add(a, squared(v128.load(values)))
    b = f32x4.add(b, squared(v128.load(values, 16)))
    c = f32x4.add(c, squared(v128.load(values, 32)))
    d = f32x4.add(d, squared(v128.load(values, 48)))
    values += 64
  }
  return addLanes(addLanes(addLanes(addLanes(0, a), b), c), d)
}

function squared(values: v128): v128 {
  return f32x4.mul(values, values)
}

function addLanes(sum: f64, values: v128): f64 {
  sum += f32x4.extract_lane(values, 0)
  sum += f32x4.extract_lane(values, 1)
  sum += f32x4.extract_lane(values, 2)
  return sum + f32x4.extract_lane(values, 3)
}

/** See src/exchange/rounds/fingerprint.ts. `count` is a multiple of 16, and `lanes` gets as many integers. */
export function hashLanes(values: usize, count: i32, lanes: usize): void {
  const factor = i32x4.splat(hashFactor)
  let a = i32x4.splat(0)
  let b = i32x4.splat(0)
  let c = i32x4.splat(0)
  let d = i32x4.splat(0)
  for (; count > 0; count -= 16) {
    a = mixed(a, v128.load(values), factor)
    b = mixed(b, v128.load(values, 16), factor)
    c = mixed(c, v128.load(values, 32), factor)
    d = mixed(d, v128.load(values, 48), factor)
    values += 64
  }
  v128.store(lanes, a)
  v128.store(lanes, b, 16)
  v128.store(lanes, c, 32)
  v128.store(lanes, d, 48)
}

function mixed(hashes: v128, words: v128, factor: v128): v128 {
  const products = i32x4.mul(v128.xor(hashes, words), factor)
  return v128.xor(products, i32x4.shr_u(products, 15))
}

function larger(a: i32, b: i32): i32 {
  return a > b ? a : b
}

function largestLane(values: v128): i32 {
  return larger(
    larger(i32x4.extract_lane(values, 0), i32x4.extract_lane(values, 1)),
    larger(i32x4.extract_lane(values, 2), i32x4.extract_lane(values, 3)),
  )
}

/**
 * The bits of the largest magnitude. The bits of floats with the same sign order like integers, with infinity and then
 * NaN at the end.
 */
function largestBits(values: usize, count: i32): i32 {
  const magnitude = i32x4.splat(magnitudes)
  let a = i32x4.splat(0)
  let b = i32x4.splat(0)
  for (; count >= 16; count -= 16) {
    a = i32x4.max_s(a, v128.and(v128.load(values), magnitude))
    b = i32x4.max_s(b, v128.and(v128.load(values, 16), magnitude))
    a = i32x4.max_s(a, v128.and(v128.load(values, 32), magnitude))
    b = i32x4.max_s(b, v128.and(v128.load(values, 48), magnitude))
    values += 64
  }
  let largest = largestLane(i32x4.max_s(a, b))
  for (; count > 0; count--) {
    largest = larger(largest, load<i32>(values) & MAGNITUDE_BITS)
    values += 4
  }
  return largest
}

/** Returns 1 or 0. Works in slices, so that it ends soon after an invalid value. */
export function allFinite(values: usize, count: i32): i32 {
  while (count > 0) {
    const slice = min<i32>(count, 1 << 16)
    if (largestBits(values, slice) >= INFINITY_BITS) return 0
    values += slice << 2
    count -= slice
  }
  return 1
}

/** See src/exchange/pairing/correction.ts. `bounds` has one for each 256 values. */
export function halfCorrection(received: usize, own: usize, bounds: usize, count: i32): void {
  const zero = f32x4.splat(0)
  const halves = f32x4.splat(half)
  const magnitude = i32x4.splat(magnitudes)
  const sign = i32x4.splat(signs)
  while (count > 0) {
    let left = min<i32>(count, BLOCK)
    count -= left
    const limits = v128.load32_splat(bounds)
    bounds += 4
    for (; left >= 8; left -= 8) {
      const first = f32x4.sub(v128.load(own), v128.load(received))
      const second = f32x4.sub(v128.load(own, 16), v128.load(received, 16))
      v128.store(received, shrunkHalf(first, limits, zero, halves, magnitude, sign))
      v128.store(received, shrunkHalf(second, limits, zero, halves, magnitude, sign), 16)
      received += 32
      own += 32
    }
    for (; left > 0; left--) {
      const difference = f32x4.splat(load<f32>(own) - load<f32>(received))
      store<f32>(received, f32x4.extract_lane(shrunkHalf(difference, limits, zero, halves, magnitude, sign), 0))
      received += 4
      own += 4
    }
  }
}

function shrunkHalf(difference: v128, limits: v128, zero: v128, halves: v128, magnitude: v128, sign: v128): v128 {
  const size = v128.and(difference, magnitude)
  const shrunk = f32x4.pmin(f32x4.mul(size, halves), f32x4.pmax(zero, f32x4.sub(size, limits)))
  return v128.or(shrunk, v128.and(difference, sign))
}

/** 2^-60. The inverse of smaller numbers may be infinite, so such blocks are first scaled by 2^64. */
const TINY: f32 = 8.673617379884035e-19
const LIFT: f32 = 1.8446744073709552e19

/** See src/exchange/compression/int8.ts. Returns the index of the first value of a block that is not finite, or -1. */
export function encodeInt8(values: usize, count: i32, out: usize): i32 {
  for (let at = 0; at < count; at += BLOCK) {
    let left = min<i32>(count - at, BLOCK)
    const bits = largestBits(values, left)
    if (bits >= INFINITY_BITS) return at
    store<i32>(out, bits)
    out += 4
    const largest = reinterpret<f32>(bits)
    const lift: f32 = largest < TINY ? LIFT : 1
    const inverse: f32 = largest === 0 ? 0 : <f32>127 / (largest * lift)
    if (lift === 1) {
      const inverses = f32x4.splat(inverse)
      const rounders = f32x4.splat(rounder)
      const lowest = i32x4.splat(lowestBytes)
      for (; left >= 16; left -= 16) {
        const a = v128.and(f32x4.add(f32x4.mul(v128.load(values), inverses), rounders), lowest)
        const b = v128.and(f32x4.add(f32x4.mul(v128.load(values, 16), inverses), rounders), lowest)
        const c = v128.and(f32x4.add(f32x4.mul(v128.load(values, 32), inverses), rounders), lowest)
        const d = v128.and(f32x4.add(f32x4.mul(v128.load(values, 48), inverses), rounders), lowest)
        v128.store(out, i8x16.narrow_i16x8_u(i16x8.narrow_i32x4_u(a, b), i16x8.narrow_i32x4_u(c, d)))
        values += 64
        out += 16
      }
    }
    for (; left > 0; left--) {
      store<u8>(out, reinterpret<i32>(load<f32>(values) * lift * inverse + rounder))
      values += 4
      out += 1
    }
  }
  return -1
}

/** 2^37 + 1: splits a double into its upper 16 bits and the rest (Dekker 1971). */
const SPLITTER: f64 = 137438953473

function upperBits(value: f64): f64 {
  const spread: f64 = SPLITTER * value
  return spread - (spread - value)
}

/** No encoder writes -128, which among larger values may stand for infinity. */
const SAFE: f32 = 1.7014118346046923e38

/**
 * See src/exchange/compression/int8.ts. Returns the index of the first value of a block whose scale is invalid or larger than `SAFE`,
 * or -1.
 */
export function decodeInt8(bytes: usize, into: usize, count: i32): i32 {
  for (let at = 0; at < count; at += BLOCK) {
    let left = min<i32>(count - at, BLOCK)
    const largest = load<f32>(bytes)
    bytes += 4
    if (!(largest >= 0 && largest <= SAFE)) return at
    const step: f64 = <f64>largest / 127
    if (largest < TINY) {
      for (; left > 0; left--) {
        store<f32>(into, <f32>(<f64>load<i8>(bytes) * step))
        bytes += 1
        into += 4
      }
      continue
    }
    const high32: f32 = <f32>upperBits(step)
    const low32: f32 = <f32>(step - upperBits(step))
    const highs = f32x4.splat(high32)
    const lows = f32x4.splat(low32)
    for (; left >= 16; left -= 16) {
      const all = v128.load(bytes)
      const first = i16x8.extend_low_i8x16_s(all)
      const second = i16x8.extend_high_i8x16_s(all)
      v128.store(into, decoded(i32x4.extend_low_i16x8_s(first), highs, lows))
      v128.store(into, decoded(i32x4.extend_high_i16x8_s(first), highs, lows), 16)
      v128.store(into, decoded(i32x4.extend_low_i16x8_s(second), highs, lows), 32)
      v128.store(into, decoded(i32x4.extend_high_i16x8_s(second), highs, lows), 48)
      bytes += 16
      into += 64
    }
    for (; left > 0; left--) {
      const value: f32 = <f32>load<i8>(bytes)
      store<f32>(into, value * high32 + value * low32)
      bytes += 1
      into += 4
    }
  }
  return -1
}

function decoded(integers: v128, highs: v128, lows: v128): v128 {
  const values = f32x4.convert_i32x4_s(integers)
  return f32x4.add(f32x4.mul(values, highs), f32x4.mul(values, lows))
}

/** A block's error bound, as a share of its largest value: half a level, and 2^-22 for rounding. */
const INT8_BOUND: f64 = 0.5 / 127 + 2.384185791015625e-7

function isOrdinary(largest: f32): bool {
  return largest === 0 || (largest >= TINY && largest <= SAFE)
}

/**
 * `decodeInt8` of both vectors and their `halfCorrection` at once: see src/exchange/pairing/int8-pair.ts. Returns 1, or 0 as soon as a
 * block is short or has a scale that needs more care.
 */
export function correctInt8(received: usize, sent: usize, into: usize, own: usize, count: i32): i32 {
  const zero = f32x4.splat(0)
  const halves = f32x4.splat(half)
  const magnitude = i32x4.splat(magnitudes)
  const sign = i32x4.splat(signs)
  for (; count > 0; count -= BLOCK) {
    const theirs = load<f32>(received)
    const ours = load<f32>(sent)
    if (count < BLOCK || !isOrdinary(theirs) || !isOrdinary(ours)) return 0
    received += 4
    sent += 4
    const limits = f32x4.splat(<f32>(<f64>theirs * INT8_BOUND) + <f32>(<f64>ours * INT8_BOUND))
    const theirStep: f64 = <f64>theirs / 127
    const theirHighs = f32x4.splat(<f32>upperBits(theirStep))
    const theirLows = f32x4.splat(<f32>(theirStep - upperBits(theirStep)))
    const step: f64 = <f64>ours / 127
    const highs = f32x4.splat(<f32>upperBits(step))
    const lows = f32x4.splat(<f32>(step - upperBits(step)))
    for (let left = BLOCK; left > 0; left -= 8) {
      const a = v128.load8x8_s(sent)
      const b = v128.load8x8_s(received)
      const first = decoded(i32x4.extend_low_i16x8_s(a), highs, lows)
      const second = decoded(i32x4.extend_high_i16x8_s(a), highs, lows)
      v128.store(own, first)
      v128.store(own, second, 16)
      const c = f32x4.sub(first, decoded(i32x4.extend_low_i16x8_s(b), theirHighs, theirLows))
      const d = f32x4.sub(second, decoded(i32x4.extend_high_i16x8_s(b), theirHighs, theirLows))
      v128.store(into, shrunkHalf(c, limits, zero, halves, magnitude, sign))
      v128.store(into, shrunkHalf(d, limits, zero, halves, magnitude, sign), 16)
      received += 8
      sent += 8
      into += 32
      own += 32
    }
  }
  return 1
}

/** Halves in the lower 16 bits of four numbers of at most 1, which means 2^15. */
function halves(values: v128, magnitude: v128, subnormal: v128, aligner: v128, rebias: v128): v128 {
  const size = v128.and(values, magnitude)
  const odd = i32x4.shr_u(i32x4.shl(size, 18), 31)
  const normal = i32x4.shr_u(i32x4.add(i32x4.add(size, rebias), odd), 13)
  const small = i32x4.sub(f32x4.add(size, aligner), aligner)
  const sign = i32x4.shl(i32x4.shr_u(values, 31), 15)
  return v128.or(v128.bitselect(small, normal, i32x4.lt_s(size, subnormal)), sign)
}

/** See src/exchange/compression/float16.ts. Returns the index of the first value of a block that is not finite, or -1. */
export function encodeFloat16(values: usize, count: i32, out: usize): i32 {
  const magnitude = i32x4.splat(magnitudes)
  const subnormal = i32x4.splat(subnormals)
  const aligner = f32x4.splat(alignment)
  const rebias = i32x4.splat(rebiased)
  for (let at = 0; at < count; at += BLOCK) {
    let left = min<i32>(count - at, BLOCK)
    const bits = largestBits(values, left)
    if (bits >= INFINITY_BITS) return at
    store<i32>(out, bits)
    out += 4
    const largest = f32x4.splat(bits === 0 ? 1 : reinterpret<f32>(bits))
    for (; left >= 8; left -= 8) {
      const a = halves(f32x4.div(v128.load(values), largest), magnitude, subnormal, aligner, rebias)
      const b = halves(f32x4.div(v128.load(values, 16), largest), magnitude, subnormal, aligner, rebias)
      v128.store(out, i16x8.narrow_i32x4_u(a, b))
      values += 32
      out += 16
    }
    for (; left > 0; left--) {
      const value = f32x4.div(f32x4.splat(load<f32>(values)), largest)
      store<u16>(out, i32x4.extract_lane(halves(value, magnitude, subnormal, aligner, rebias), 0))
      values += 4
      out += 2
    }
  }
  return -1
}

/** Four values in units of the largest, of the halves in the lower 16 bits. */
function units(bits: v128, magnitude: v128, rescale: v128): v128 {
  const sign = i32x4.shl(i32x4.shr_u(bits, 15), 31)
  const size = i32x4.shl(v128.and(bits, magnitude), 13)
  return v128.or(f32x4.mul(size, rescale), sign)
}

/**
 * See src/exchange/compression/float16.ts. Returns the index of the first value of a block that has an invalid scale or half, or -1.
 */
export function decodeFloat16(bytes: usize, into: usize, count: i32): i32 {
  const magnitude = i32x4.splat(halfMagnitudes)
  const rescale = f32x4.splat(rescaling)
  const most = i32x4.splat(mostHalf)
  for (let at = 0; at < count; at += BLOCK) {
    let left = min<i32>(count - at, BLOCK)
    const scale = load<f32>(bytes)
    bytes += 4
    if (!(scale >= 0 && scale < Infinity)) return at
    const largest = f32x4.splat(scale)
    let beyond = i32x4.splat(0)
    for (; left >= 8; left -= 8) {
      const all = v128.load(bytes)
      const a = i32x4.extend_low_i16x8_u(all)
      const b = i32x4.extend_high_i16x8_u(all)
      beyond = v128.or(beyond, i32x4.gt_s(v128.and(a, magnitude), most))
      beyond = v128.or(beyond, i32x4.gt_s(v128.and(b, magnitude), most))
      v128.store(into, f32x4.mul(largest, units(a, magnitude, rescale)))
      v128.store(into, f32x4.mul(largest, units(b, magnitude, rescale)), 16)
      bytes += 16
      into += 32
    }
    for (; left > 0; left--) {
      const a = i32x4.splat(load<u16>(bytes))
      beyond = v128.or(beyond, i32x4.gt_s(v128.and(a, magnitude), most))
      store<f32>(into, f32x4.extract_lane(f32x4.mul(largest, units(a, magnitude, rescale)), 0))
      bytes += 2
      into += 4
    }
    if (v128.any_true(beyond)) return at
  }
  return -1
}

/** Values and bytes of a block of the rotated code. */
const ROTATED: i32 = 64
const ROTATED_BYTES: usize = 50
/** The upper 16 bits of 2^-100 and of 2^120. */
const LEAST_SCALE: i32 = 0x0d80
const MOST_SCALE: i32 = 0x7b80

/** The first two rounds of a Hadamard transform, which stay within four values. */
function mixLanes(values: v128, odd: v128, upper: v128): v128 {
  const pairs = f32x4.add(v128.shuffle<f32>(values, values, 1, 0, 3, 2), v128.xor(values, odd))
  return f32x4.add(v128.shuffle<f32>(pairs, pairs, 2, 3, 0, 1), v128.xor(pairs, upper))
}

/** Two more rounds, in place, among four vectors that lie `apart` bytes from each other. */
function mixVectors(at: usize, apart: usize): void {
  const a = v128.load(at)
  const b = v128.load(at + apart)
  const c = v128.load(at + 2 * apart)
  const d = v128.load(at + 3 * apart)
  v128.store(at, f32x4.add(f32x4.add(a, b), f32x4.add(c, d)))
  v128.store(at + apart, f32x4.add(f32x4.sub(a, b), f32x4.sub(c, d)))
  v128.store(at + 2 * apart, f32x4.sub(f32x4.add(a, b), f32x4.add(c, d)))
  v128.store(at + 3 * apart, f32x4.sub(f32x4.sub(a, b), f32x4.sub(c, d)))
}

/** The last four rounds of a block's transform. */
function mixBlock(block: usize): void {
  for (let i: usize = 0; i < 256; i += 64) mixVectors(block + i, 16)
  for (let i: usize = 0; i < 64; i += 16) mixVectors(block + i, 64)
}

/** Rounds 16 values to levels from 1 to 63, a byte each. */
function sixBitLevels(values: usize, inverses: v128, rounders: v128, lowest: v128): v128 {
  const a = v128.and(f32x4.add(f32x4.mul(v128.load(values), inverses), rounders), lowest)
  const b = v128.and(f32x4.add(f32x4.mul(v128.load(values, 16), inverses), rounders), lowest)
  const c = v128.and(f32x4.add(f32x4.mul(v128.load(values, 32), inverses), rounders), lowest)
  const d = v128.and(f32x4.add(f32x4.mul(v128.load(values, 48), inverses), rounders), lowest)
  return i8x16.narrow_i16x8_u(i16x8.narrow_i32x4_u(a, b), i16x8.narrow_i32x4_u(c, d))
}

/**
 * See src/exchange/compression/int6.ts. `factors` are 64 signs, and have room for one more block behind them. Returns the index of the
 * first block that cannot be encoded, or -1.
 */
export function encodeInt6(values: usize, blocks: i32, factors: usize, out: usize): i32 {
  const work = factors + 4 * ROTATED
  const odd = i32x4(0, signs, 0, signs)
  const upper = i32x4(0, 0, signs, signs)
  const shrink = f32x4.splat(0.015625)
  const rounders = f32x4.splat(rounder + 32)
  const lowest = i32x4.splat(lowestBytes)
  const highest = i8x16.splat(<i8>0xc0)
  for (let block = 0; block < blocks; block++) {
    for (let i: usize = 0; i < 256; i += 16) {
      const signed = f32x4.mul(v128.load(values + i), f32x4.mul(v128.load(factors + i), shrink))
      v128.store(work + i, mixLanes(signed, odd, upper))
    }
    mixBlock(work)
    let scale = (largestBits(work, ROTATED) >>> 16) + 1
    if (scale > MOST_SCALE) return block
    if (scale < LEAST_SCALE) scale = 0
    store<u16>(out, scale)
    const inverses = f32x4.splat(scale === 0 ? 0 : <f32>31 / reinterpret<f32>(scale << 16))
    const last = sixBitLevels(work + 192, inverses, rounders, lowest)
    for (let i = 0; i < 3; i++) {
      const own = sixBitLevels(work + 64 * i, inverses, rounders, lowest)
      v128.store(out + 16 * i, v128.or(own, v128.and(i8x16.shl(last, 6 - 2 * i), highest)), 2)
    }
    values += 4 * ROTATED
    out += ROTATED_BYTES
  }
  return -1
}

/** Stores the values of 16 levels, after the first two rounds of the transform. */
function storeLevels(into: usize, levels: v128, steps: v128, odd: v128, upper: v128): void {
  const centred = i8x16.sub(levels, i8x16.splat(32))
  const low = i16x8.extend_low_i8x16_s(centred)
  const high = i16x8.extend_high_i8x16_s(centred)
  v128.store(into, mixLanes(f32x4.mul(f32x4.convert_i32x4_s(i32x4.extend_low_i16x8_s(low)), steps), odd, upper))
  v128.store(into, mixLanes(f32x4.mul(f32x4.convert_i32x4_s(i32x4.extend_high_i16x8_s(low)), steps), odd, upper), 16)
  v128.store(into, mixLanes(f32x4.mul(f32x4.convert_i32x4_s(i32x4.extend_low_i16x8_s(high)), steps), odd, upper), 32)
  v128.store(into, mixLanes(f32x4.mul(f32x4.convert_i32x4_s(i32x4.extend_high_i16x8_s(high)), steps), odd, upper), 48)
}

/** See src/exchange/compression/int6.ts. Returns the index of the first block whose scale is invalid, or -1. */
export function decodeInt6(bytes: usize, blocks: i32, factors: usize, into: usize): i32 {
  const odd = i32x4(0, signs, 0, signs)
  const upper = i32x4(0, 0, signs, signs)
  const sixBits = i8x16.splat(63)
  for (let block = 0; block < blocks; block++) {
    const scale = <i32>load<u16>(bytes)
    if (scale > MOST_SCALE) return block
    const steps = f32x4.splat(reinterpret<f32>(scale << 16) / <f32>31)
    let last = i8x16.splat(0)
    for (let i = 0; i < 3; i++) {
      const all = v128.load(bytes + 16 * i, 2)
      storeLevels(into + 64 * i, v128.and(all, sixBits), steps, odd, upper)
      last = v128.or(last, i8x16.shl(i8x16.shr_u(all, 6), 2 * i))
    }
    storeLevels(into + 192, last, steps, odd, upper)
    mixBlock(into)
    for (let i: usize = 0; i < 256; i += 16)
      v128.store(into + i, f32x4.mul(v128.load(into + i), v128.load(factors + i)))
    bytes += ROTATED_BYTES
    into += 4 * ROTATED
  }
  return -1
}

/**
 * The first histogram counts magnitudes by their upper 16 bits, the second one those of a single bin by their lower 15.
 */
const UPPER: i32 = 1 << 16
const LOWER_BITS: i32 = 15
const LOWER: i32 = 1 << LOWER_BITS

/** See src/core/vectors/top-k.ts. `counts` has room for 2^16 + 2^15 integers, `into` for k. */
export function topK(values: usize, count: i32, k: i32, into: usize, counts: usize): void {
  memory.fill(counts, 0, (UPPER + LOWER) << 2)
  for (let i = 0; i < count; i++) {
    const counter = counts + (((load<i32>(values + ((<usize>i) << 2)) & MAGNITUDE_BITS) >>> LOWER_BITS) << 2)
    store<i32>(counter, load<i32>(counter) + 1)
  }
  let left = k
  let upper = UPPER - 1
  for (; ; upper--) {
    const here = load<i32>(counts + (upper << 2))
    if (here >= left) break
    left -= here
  }
  const lowerCounts = counts + (UPPER << 2)
  const magnitude = i32x4.splat(magnitudes)
  const uppers = i32x4.splat(upper)
  let i = 0
  for (; i < count; i += 4) {
    const four = values + ((<usize>i) << 2)
    if (i + 4 <= count) {
      const classes = i32x4.shr_u(v128.and(v128.load(four), magnitude), LOWER_BITS)
      if (!v128.any_true(i32x4.eq(classes, uppers))) continue
    }
    const end = min<i32>(count, i + 4)
    for (let j = i; j < end; j++) {
      const bits = load<i32>(values + ((<usize>j) << 2)) & MAGNITUDE_BITS
      if (bits >>> LOWER_BITS !== upper) continue
      const counter = lowerCounts + ((bits & (LOWER - 1)) << 2)
      store<i32>(counter, load<i32>(counter) + 1)
    }
  }
  let lower = LOWER - 1
  for (; ; lower--) {
    const here = load<i32>(lowerCounts + (lower << 2))
    if (here >= left) break
    left -= here
  }
  const threshold = (upper << LOWER_BITS) | lower
  const thresholds = i32x4.splat(threshold)
  for (i = 0; i < count; i += 4) {
    const four = values + ((<usize>i) << 2)
    if (i + 4 <= count) {
      const four4 = v128.and(v128.load(four), magnitude)
      if (!v128.any_true(i32x4.ge_s(four4, thresholds))) continue
    }
    const end = min<i32>(count, i + 4)
    for (let j = i; j < end; j++) {
      const bits = load<i32>(values + ((<usize>j) << 2)) & MAGNITUDE_BITS
      if (bits < threshold) continue
      if (bits === threshold && left-- <= 0) continue
      store<i32>(into, j)
      into += 4
    }
  }
}

// The commonest formats of GGUF to float32: see src/compute/weights/block-formats.ts.

/** Four float16 values, from the low halves of the lanes. Subnormals go through integers, which is faster on Intel's processors. */
function fromHalves(halves: v128): v128 {
  const magnitude = v128.and(halves, i32x4.splat(halfMagnitudes))
  const special = v128.and(i32x4.gt_s(magnitude, i32x4.splat(0x7bff)), i32x4.splat(INFINITY_BITS))
  const normal = v128.or(i32x4.add(i32x4.shl(magnitude, 13), i32x4.splat(112 << 23)), special)
  const subnormal = f32x4.mul(f32x4.convert_i32x4_s(magnitude), f32x4.splat(1.0 / 16777216))
  const value = v128.bitselect(normal, subnormal, i32x4.gt_s(magnitude, i32x4.splat(0x3ff)))
  return v128.or(value, i32x4.shl(v128.xor(halves, magnitude), 16))
}

function halfAt(at: usize): f32 {
  return f32x4.extract_lane(inline.always(fromHalves(i32x4.splat(load<u16>(at)))), 0)
}

/** Stores scale * code + least for 16 signed bytes. */
function storeCodes(into: usize, codes: v128, scale: f32, least: f32): void {
  const low = i16x8.extend_low_i8x16_s(codes)
  const high = i16x8.extend_high_i8x16_s(codes)
  const scales = f32x4.splat(scale)
  const leasts = f32x4.splat(least)
  v128.store(into, f32x4.add(f32x4.mul(f32x4.convert_i32x4_s(i32x4.extend_low_i16x8_s(low)), scales), leasts))
  v128.store(into, f32x4.add(f32x4.mul(f32x4.convert_i32x4_s(i32x4.extend_high_i16x8_s(low)), scales), leasts), 16)
  v128.store(into, f32x4.add(f32x4.mul(f32x4.convert_i32x4_s(i32x4.extend_low_i16x8_s(high)), scales), leasts), 32)
  v128.store(into, f32x4.add(f32x4.mul(f32x4.convert_i32x4_s(i32x4.extend_high_i16x8_s(high)), scales), leasts), 48)
}

/** The same bits of each of 16 bytes. */
function bitsAt(at: usize, shift: i32, mask: i8): v128 {
  return v128.and(i16x8.shr_u(v128.load(at), shift), i8x16.splat(mask))
}

/** F16 or BF16. `count` is rounded up to four. */
export function expandHalves(bytes: usize, into: usize, count: i32, isBrain: bool): void {
  for (let i = 0; i < count; i += 4) {
    const halves = v128.load16x4_u(bytes + 2 * i)
    v128.store(into + 4 * i, isBrain ? i32x4.shl(halves, 16) : inline.always(fromHalves(halves)))
  }
}

/** Q8_0. Adding -0 changes no value. */
export function expandBytes(bytes: usize, into: usize, count: i32): void {
  for (let i = 0; i < count; i += 32, bytes += 34) {
    const scale = halfAt(bytes)
    for (let at = 0; at < 32; at += 16) storeCodes(into + 4 * (i + at), v128.load(bytes + 2 + at), scale, -0.0)
  }
}

/** Q4_0, Q4_1, Q5_0 and Q5_1. */
export function expandNibbles(bytes: usize, into: usize, count: i32, fifth: bool, minimum: bool): void {
  const high = minimum ? 4 : 2
  const low = high + (fifth ? 4 : 0)
  const byteOfLane = i8x16(0, 0, 0, 0, 0, 0, 0, 0, 1, 1, 1, 1, 1, 1, 1, 1)
  const bitOfLane = i8x16(1, 2, 4, 8, 16, 32, 64, -128, 1, 2, 4, 8, 16, 32, 64, -128)
  for (let i = 0; i < count; i += 32, bytes += low + 16) {
    const scale = halfAt(bytes)
    const least = minimum ? halfAt(bytes + 2) : scale * (fifth ? -16 : -8)
    for (let side = 0; side < 2; side++) {
      let codes = bitsAt(bytes + low, 4 * side, 15)
      if (fifth) {
        const bits = v128.and(i8x16.swizzle(v128.load16_splat(bytes + high + 2 * side), byteOfLane), bitOfLane)
        codes = v128.or(codes, v128.and(i8x16.eq(bits, bitOfLane), i8x16.splat(16)))
      }
      storeCodes(into + 4 * i + 64 * side, codes, scale, least)
    }
  }
}

/** One of the eight scales of a Q4_K or Q5_K block, or with `shift` 4 one of its minima. */
function sixBits(packed: usize, group: i32, shift: i32): f32 {
  const first: i32 = load<u8>(packed + shift + (group & 3))
  return f32(group < 4 ? first & 63 : ((i32(load<u8>(packed + 4 + group)) >> shift) & 15) | ((first >> 6) << 4))
}

/** Q4_K and Q5_K. */
export function expandNibbleGroups(bytes: usize, into: usize, count: i32, fifth: bool): void {
  const low = fifth ? 48 : 16
  for (let i = 0; i < count; i += 256, bytes += low + 128) {
    const scale = halfAt(bytes)
    const minimum = halfAt(bytes + 2)
    for (let group = 0; group < 8; group++) {
      const step = scale * sixBits(bytes + 4, group, 0)
      const least = -minimum * sixBits(bytes + 4, group, 4)
      for (let at = 0; at < 32; at += 16) {
        let codes = bitsAt(bytes + low + 32 * (group >> 1) + at, 4 * (group & 1), 15)
        if (fifth) codes = v128.or(codes, i16x8.shl(bitsAt(bytes + 16 + at, group, 1), 4))
        storeCodes(into + 4 * (i + 32 * group + at), codes, step, least)
      }
    }
  }
}

/** Q6_K. */
export function expandSixBitGroups(bytes: usize, into: usize, count: i32): void {
  for (let i = 0; i < count; i += 256, bytes += 210) {
    const scale = halfAt(bytes + 208)
    for (let at = 0; at < 256; at += 16) {
      const quarter = (at >> 5) & 3
      const lower = bitsAt(bytes + 64 * (at >> 7) + (at & 63), 4 * (quarter >> 1), 15)
      const upper = bitsAt(bytes + 128 + 32 * (at >> 7) + (at & 31), 2 * quarter, 3)
      const codes = i8x16.sub(v128.or(lower, i16x8.shl(upper, 4)), i8x16.splat(32))
      storeCodes(into + 4 * (i + at), codes, scale * f32(load<i8>(bytes + 192 + (at >> 4))), -0.0)
    }
  }
}

/** See src/exchange/sparse/selection.ts. */
export function selectAbove(values: usize, count: i32, threshold: f32, places: usize, picked: usize): i32 {
  const thresholds = f32x4.splat(threshold)
  const mask = i32x4.splat(magnitudes)
  let found = 0
  for (let first = 0; first < count; first += 32) {
    const at = values + 4 * <usize>first
    let hits = 0
    let i = 0
    const end = min(32, count - first)
    for (; i + 16 <= end; i += 16) {
      const front = inline.always(eightAbove(at + 4 * i, mask, thresholds))
      const back = inline.always(eightAbove(at + 4 * i + 32, mask, thresholds))
      hits |= i8x16.bitmask(i8x16.narrow_i16x8_s(front, back)) << i
    }
    for (; i < end; i++) hits |= i32(abs<f32>(load<f32>(at + 4 * i)) >= threshold) << i
    for (; hits; hits &= hits - 1) {
      store<i32>(places + 4 * found, first + ctz(hits))
      store<f32>(picked + 4 * found, load<f32>(at + 4 * ctz(hits)))
      found++
    }
  }
  return found
}

function sumOfLanes(four: v128): f32 {
  return (
    f32x4.extract_lane(four, 0) +
    f32x4.extract_lane(four, 1) +
    f32x4.extract_lane(four, 2) +
    f32x4.extract_lane(four, 3)
  )
}

function eightAbove(at: usize, mask: v128, thresholds: v128): v128 {
  const front = f32x4.ge(v128.and(v128.load(at), mask), thresholds)
  return i16x8.narrow_i32x4_s(front, f32x4.ge(v128.and(v128.load(at, 16), mask), thresholds))
}

/** See src/exchange/sparse/selection.ts. `count` is a multiple of 4. */
export function splitMagnitudes(values: usize, count: i32, middle: f32, codes: usize): f64 {
  const middles = f32x4.splat(middle)
  const mask = i32x4.splat(magnitudes)
  let sums = f32x4.splat(0)
  for (; count > 0; count -= 4) {
    const four = v128.load(values)
    const sizes = v128.and(four, mask)
    const areHigh = f32x4.gt(sizes, middles)
    sums = f32x4.add(sums, v128.and(sizes, areHigh))
    store<u8>(codes++, i32x4.bitmask(four) | (i32x4.bitmask(areHigh) << 4))
    values += 16
  }
  const front = <f64>f32x4.extract_lane(sums, 0) + <f64>f32x4.extract_lane(sums, 1)
  return front + <f64>f32x4.extract_lane(sums, 2) + <f64>f32x4.extract_lane(sums, 3)
}

/** See src/exchange/sparse/directions.ts. `pair` and `products` have a value for each column, then one for each row. */
export function multiplyBothSides(matrix: usize, rows: i32, columns: i32, pair: usize, products: usize): void {
  const width = <usize>columns * 4
  let row = width
  // Three rows at a time, since each addition to a row's sum waits for the one before it.
  for (; rows >= 3 && columns % 4 === 0; rows -= 3, row += 12, matrix += 3 * width) {
    const leftA = v128.load32_splat(pair + row)
    const leftB = v128.load32_splat(pair + row, 4)
    const leftC = v128.load32_splat(pair + row, 8)
    let sumsA = f32x4.splat(0)
    let sumsB = sumsA
    let sumsC = sumsA
    for (let at: usize = 0; at < width; at += 16) {
      const right = v128.load(pair + at)
      const a = v128.load(matrix + at)
      const b = v128.load(matrix + at + width)
      const c = v128.load(matrix + at + 2 * width)
      sumsA = f32x4.add(sumsA, f32x4.mul(a, right))
      sumsB = f32x4.add(sumsB, f32x4.mul(b, right))
      sumsC = f32x4.add(sumsC, f32x4.mul(c, right))
      const withA = f32x4.add(v128.load(products + at), f32x4.mul(leftA, a))
      v128.store(products + at, f32x4.add(f32x4.add(withA, f32x4.mul(leftB, b)), f32x4.mul(leftC, c)))
    }
    store<f32>(products + row, sumOfLanes(sumsA))
    store<f32>(products + row, sumOfLanes(sumsB), 4)
    store<f32>(products + row, sumOfLanes(sumsC), 8)
  }
  for (; rows > 0; rows--) {
    const left = load<f32>(pair + row)
    const lefts = f32x4.splat(left)
    let sums = f32x4.splat(0)
    let at: usize = 0
    for (; at + 16 <= width; at += 16) {
      const four = v128.load(matrix + at)
      sums = f32x4.add(sums, f32x4.mul(four, v128.load(pair + at)))
      v128.store(products + at, f32x4.add(v128.load(products + at), f32x4.mul(lefts, four)))
    }
    let sum = f32x4.extract_lane(sums, 0)
    for (; at < width; at += 4) {
      const value = load<f32>(matrix + at)
      sum += value * load<f32>(pair + at)
      store<f32>(products + at, load<f32>(products + at) + left * value)
    }
    sum = sum + f32x4.extract_lane(sums, 1) + f32x4.extract_lane(sums, 2) + f32x4.extract_lane(sums, 3)
    store<f32>(products + row, sum)
    matrix += width
    row += 4
  }
}

/** See src/exchange/sparse/directions.ts. */
export function addOuterProducts(matrix: usize, rows: i32, columns: i32, a: usize, b: usize, keep: f32): void {
  const keeps = f32x4.splat(keep)
  const width = <usize>columns * 4
  for (let row = width; rows > 0; rows--) {
    const ofA = load<f32>(a + row)
    const ofB = load<f32>(b + row)
    const allOfA = f32x4.splat(ofA)
    const allOfB = f32x4.splat(ofB)
    let at: usize = 0
    for (; at + 16 <= width; at += 16) {
      const both = f32x4.add(f32x4.mul(allOfA, v128.load(b + at)), f32x4.mul(allOfB, v128.load(a + at)))
      v128.store(matrix + at, f32x4.add(f32x4.mul(keeps, v128.load(matrix + at)), both))
    }
    for (; at < width; at += 4)
      store<f32>(matrix + at, keep * load<f32>(matrix + at) + (ofA * load<f32>(b + at) + ofB * load<f32>(a + at)))
    matrix += width
    row += 4
  }
}

/** See src/exchange/sparse/unsent.ts. `count` is a multiple of eight. */
export function narrowUnsent(values: usize, into: usize, count: i32, added: i32): void {
  const dither = i32x4.splat(added)
  for (let i = 0; i < count; i += 8) {
    const low = i32x4.shr_u(i32x4.add(v128.load(values + 4 * i), dither), 16)
    const high = i32x4.shr_u(i32x4.add(v128.load(values + 4 * i, 16), dither), 16)
    v128.store(into + 2 * i, i16x8.narrow_i32x4_u(low, high))
  }
}

/** See src/exchange/sums/packed-integers.ts. `count` is a multiple of 4. */
export function packRounded(
  values: usize,
  words: usize,
  count: i32,
  factor: f32,
  limit: f32,
  shift: i32,
  keep: f32,
  unit: f32,
): f32 {
  const factors = f32x4.splat(factor)
  const highs = f32x4.splat(limit)
  const lows = f32x4.splat(-limit)
  const keeps = f32x4.splat(keep)
  const units = f32x4.splat(unit)
  const rounders = f32x4.splat(rounder)
  const unsigned = i32x4.splat(magnitudes)
  let most = f32x4.splat(0)
  for (let at: usize = 0; at < <usize>count * 4; at += 16) {
    const four = v128.load(values + at)
    const rounded = f32x4.add(f32x4.pmax(lows, f32x4.pmin(highs, f32x4.mul(four, factors))), rounders)
    most = f32x4.pmax(most, v128.and(four, unsigned))
    v128.store(words + at, i32x4.add(v128.load(words + at), i32x4.shl(i32x4.sub(rounded, rounders), shift)))
    v128.store(values + at, f32x4.sub(f32x4.mul(keeps, four), f32x4.mul(f32x4.sub(rounded, rounders), units)))
  }
  const front = max<f32>(f32x4.extract_lane(most, 0), f32x4.extract_lane(most, 1))
  return max<f32>(front, max<f32>(f32x4.extract_lane(most, 2), f32x4.extract_lane(most, 3)))
}

/** See src/exchange/sums/packed-integers.ts. `count` is a multiple of 4. */
export function unpackLowest(words: usize, into: usize, count: i32, bits: i32, unit: f32): void {
  const units = f32x4.splat(unit)
  for (let at: usize = 0; at < <usize>count * 4; at += 16) {
    const four = v128.load(words + at)
    const lowest = i32x4.shr_s(i32x4.shl(four, 32 - bits), 32 - bits)
    v128.store(words + at, i32x4.shr_s(i32x4.sub(four, lowest), bits))
    v128.store(into + at, f32x4.mul(f32x4.convert_i32x4_s(lowest), units))
  }
}

/** See src/exchange/power-sgd/matrix.ts. `byRow` and `byTerm` are the strides of `a`. */
export function addProduct(
  target: usize,
  rows: i32,
  columns: i32,
  a: usize,
  byRow: i32,
  byTerm: i32,
  b: usize,
  terms: i32,
): void {
  const width = <usize>columns * 4
  const down = <usize>byRow * 4
  const along = <usize>byTerm * 4
  while (rows > 0) {
    const height = rows >= 4 ? 4 : 1
    let tiled: usize = 0
    for (; height === 4 && tiled + 32 <= width; tiled += 32)
      addTile(target + tiled, width, a, down, along, b + tiled, terms)
    for (let row = 0; row < height; row++) {
      addRowProduct(target, tiled, width, a, along, b, terms)
      target += width
      a += down
    }
    rows -= height
  }
}

/** Four rows of eight values, which stay in registers. */
function addTile(target: usize, width: usize, a: usize, down: usize, along: usize, b: usize, terms: i32): void {
  let left0 = v128.load(target)
  let right0 = v128.load(target, 16)
  let left1 = v128.load(target + width)
  let right1 = v128.load(target + width, 16)
  let left2 = v128.load(target + 2 * width)
  let right2 = v128.load(target + 2 * width, 16)
  let left3 = v128.load(target + 3 * width)
  let right3 = v128.load(target + 3 * width, 16)
  for (; terms > 0; terms--) {
    const left = v128.load(b)
    const right = v128.load(b, 16)
    let factor = v128.load32_splat(a)
    left0 = f32x4.add(left0, f32x4.mul(factor, left))
    right0 = f32x4.add(right0, f32x4.mul(factor, right))
    factor = v128.load32_splat(a + down)
    left1 = f32x4.add(left1, f32x4.mul(factor, left))
    right1 = f32x4.add(right1, f32x4.mul(factor, right))
    factor = v128.load32_splat(a + 2 * down)
    left2 = f32x4.add(left2, f32x4.mul(factor, left))
    right2 = f32x4.add(right2, f32x4.mul(factor, right))
    factor = v128.load32_splat(a + 3 * down)
    left3 = f32x4.add(left3, f32x4.mul(factor, left))
    right3 = f32x4.add(right3, f32x4.mul(factor, right))
    a += along
    b += width
  }
  v128.store(target, left0)
  v128.store(target, right0, 16)
  v128.store(target + width, left1)
  v128.store(target + width, right1, 16)
  v128.store(target + 2 * width, left2)
  v128.store(target + 2 * width, right2, 16)
  v128.store(target + 3 * width, left3)
  v128.store(target + 3 * width, right3, 16)
}

/** One row, from the byte `at` on. */
function addRowProduct(row: usize, at: usize, width: usize, a: usize, along: usize, b: usize, terms: i32): void {
  for (; at + 16 <= width; at += 16) {
    let sums = v128.load(row + at)
    for (let k: usize = 0; k < <usize>terms; k++)
      sums = f32x4.add(sums, f32x4.mul(v128.load32_splat(a + k * along), v128.load(b + k * width + at)))
    v128.store(row + at, sums)
  }
  for (; at < width; at += 4) {
    let sum = load<f32>(row + at)
    for (let k: usize = 0; k < <usize>terms; k++) sum += load<f32>(a + k * along) * load<f32>(b + k * width + at)
    store<f32>(row + at, sum)
  }
}

/** See src/exchange/power-sgd/matrix.ts. */
export function scaleRowsAndColumns(matrix: usize, rows: i32, columns: i32, factors: usize): void {
  const width = <usize>columns * 4
  for (let row = factors + width; rows > 0; rows--) {
    const ofRow = v128.load32_splat(row)
    let at: usize = 0
    for (; at + 16 <= width; at += 16)
      v128.store(matrix + at, f32x4.mul(v128.load(matrix + at), f32x4.mul(v128.load(factors + at), ofRow)))
    for (; at < width; at += 4)
      store<f32>(matrix + at, load<f32>(matrix + at) * (load<f32>(factors + at) * load<f32>(row)))
    matrix += width
    row += 4
  }
}

/** See src/exchange/power-sgd/matrix.ts. */
export function addSquares(matrix: usize, rows: i32, columns: i32, sums: usize): void {
  const width = <usize>columns * 4
  for (let row = sums + width; rows > 0; rows--) {
    let lanes = f32x4.splat(0)
    let at: usize = 0
    for (; at + 16 <= width; at += 16) {
      const four = v128.load(matrix + at)
      const squares = f32x4.mul(four, four)
      lanes = f32x4.add(lanes, squares)
      v128.store(sums + at, f32x4.add(v128.load(sums + at), squares))
    }
    let first = f32x4.extract_lane(lanes, 0)
    for (; at < width; at += 4) {
      const square = load<f32>(matrix + at) * load<f32>(matrix + at)
      first += square
      store<f32>(sums + at, load<f32>(sums + at) + square)
    }
    const front = load<f32>(row) + first + f32x4.extract_lane(lanes, 1)
    store<f32>(row, front + f32x4.extract_lane(lanes, 2) + f32x4.extract_lane(lanes, 3))
    matrix += width
    row += 4
  }
}

// The codes of moments: see src/exchange/compression/moment-codes.ts. These loops take a multiple of four values.
export let lowestSquare: i32 = 62
export let zeroRatio: i32 = 128
export let perRatio: f32 = 32

function loadBytes(codes: usize): v128 {
  return i32x4.extend_low_i16x8_u(i16x8.extend_low_i8x16_u(v128.load32_zero(codes)))
}

function storeBytes(codes: usize, values: v128): void {
  const shorts = i16x8.narrow_i32x4_s(values, values)
  v128.store32_lane(codes, i8x16.narrow_i16x8_u(shorts, shorts), 0)
}

export function packMoments(first: usize, second: usize, count: i32, squares: usize, ratios: usize): void {
  const lowest = i32x4.splat(lowestSquare)
  const zero = i32x4.splat(zeroRatio)
  const unit = f32x4.splat(perRatio)
  const most = f32x4.convert_i32x4_s(zero)
  for (let i: usize = 0; i < <usize>count; i += 4) {
    const quarters = i32x4.shr_s(v128.load(second + 4 * i), 21)
    storeBytes(squares + i, i32x4.sub(i32x4.sub(quarters, i32x4.shr_s(quarters, 1)), lowest))
    const root = f32x4.sqrt(i32x4.shl(i32x4.add(loadBytes(squares + i), lowest), 22))
    const ratio = f32x4.pmin(f32x4.div(f32x4.mul(unit, v128.load(first + 4 * i)), root), most)
    storeBytes(ratios + i, i32x4.add(i32x4.trunc_sat_f32x4_s(f32x4.nearest(ratio)), zero))
  }
}

export function unpackMoments(squares: usize, ratios: usize, count: i32, first: usize, second: usize): f64 {
  const lowest = i32x4.splat(lowestSquare)
  const zero = i32x4.splat(zeroRatio)
  const unit = f32x4.splat(1 / perRatio)
  let sums = i32x4.splat(0)
  for (let i: usize = 0; i < <usize>count; i += 4) {
    const square = i32x4.shl(i32x4.add(loadBytes(squares + i), lowest), 22)
    const ratio = i32x4.sub(loadBytes(ratios + i), zero)
    v128.store(second + 4 * i, square)
    v128.store(first + 4 * i, f32x4.mul(f32x4.mul(f32x4.convert_i32x4_s(ratio), unit), f32x4.sqrt(square)))
    sums = i32x4.add(sums, i32x4.mul(ratio, ratio))
  }
  const low = <f64>i32x4.extract_lane(sums, 0) + <f64>i32x4.extract_lane(sums, 1)
  return low + <f64>i32x4.extract_lane(sums, 2) + <f64>i32x4.extract_lane(sums, 3)
}

/** See src/compute/replica/replica-moments.ts. Takes a multiple of four values. */
export function addSecondMoment(
  own: usize,
  first: usize,
  second: usize,
  count: i32,
  bias: f32,
  kept: f32,
  cover: f32,
): void {
  const biases = f32x4.splat(bias)
  const keeps = f32x4.splat(kept)
  const covers = f32x4.splat(cover)
  for (let at: usize = 0; at < 4 * <usize>count; at += 16) {
    const v = v128.load(own + at)
    const m = v128.load(first + at)
    const least = f32x4.pmax(f32x4.mul(keeps, v), f32x4.mul(f32x4.mul(covers, m), m))
    v128.store(own + at, f32x4.pmax(least, f32x4.add(v, f32x4.mul(biases, v128.load(second + at)))))
  }
}

/**
 * See `decodePlaces` in src/exchange/compression/elias-fano.ts; `lower` is at most 7. Needs 256 bytes at `table`, and room for 12 more
 * places. Returns whether the code is valid.
 */
export function unpackPlaces(bytes: usize, length: i32, k: i32, n: i32, lower: i32, places: usize, table: usize): bool {
  // A place's upper part is the number of zeros before its bit. The table has these for each group of four bits.
  for (let nibble = 0; nibble < 16; nibble++)
    for (let bits = nibble, i = 0; bits; bits &= bits - 1, i++) store<i32>(table + 16 * nibble + 4 * i, ctz(bits) - i)
  let found = 0
  for (let at = (k * lower + 7) >> 3, passed = 0; at < length && found <= k; at++, passed += 8) {
    const bits = <i32>load<u8>(bytes + at)
    const middle = found + popcnt(bits & 15)
    v128.store(places + 4 * found, i32x4.add(v128.load(table + 16 * (bits & 15)), i32x4.splat(passed - found)))
    v128.store(places + 4 * middle, i32x4.add(v128.load(table + (bits & 240)), i32x4.splat(passed + 4 - middle)))
    found += popcnt(bits)
  }
  if (found !== k) return false
  v128.store(places + 4 * k, i32x4(n, n + 1, n + 2, n + 3)) // so that the last group ascends too
  const masks = i32x4.splat((1 << lower) - 1)
  // SIMD has no shift that differs by lane, but a product does the same.
  const shifts = i32x4(1 << (3 * lower), 1 << (2 * lower), 1 << lower, 1)
  let before = i32x4.splat(-1)
  let areAscending = before
  for (let i = 0, first = 0; i < k; i += 4, first += 4 * lower) {
    const lows = i32x4.shr_u(i32x4.mul(i32x4.splat(load<i32>(bytes + (first >> 3)) >> (first & 7)), shifts), 3 * lower)
    const four = v128.or(i32x4.shl(v128.load(places + 4 * i), lower), v128.and(lows, masks))
    areAscending = v128.and(areAscending, i32x4.gt_s(four, v128.shuffle<i32>(before, four, 3, 4, 5, 6)))
    v128.store(places + 4 * i, four)
    before = four
  }
  return i32x4.all_true(areAscending) && load<i32>(places + 4 * (k - 1)) < n
}

/** The reverse. Needs a byte at `flags` for each upper bit, and overwrites a few bytes behind the code. */
export function packPlaces(places: usize, k: i32, lower: i32, bytes: usize, length: i32, flags: usize): void {
  const uppers = (k * lower + 7) >> 3
  for (let at = 0; at < length - uppers; at += 2) v128.store(flags + 8 * at, i32x4.splat(0))
  const masks = i32x4.splat((1 << lower) - 1)
  const shifts = i32x4(1, 1 << lower, 1 << (2 * lower), 1 << (3 * lower))
  let i = 0
  let next = bytes
  for (; i + 8 <= k; i += 8, next += lower) {
    const front = inline.always(packFour(v128.load(places + 4 * i), lower, masks, shifts, flags + i))
    const back = inline.always(packFour(v128.load(places + 4 * i, 16), lower, masks, shifts, flags + i + 4))
    store<u64>(next, front | (back << (4 * lower)))
  }
  let rest: u64 = 0
  for (; i < k; i++) {
    const place = load<i32>(places + 4 * i)
    rest |= u64(place & ((1 << lower) - 1)) << ((i & 7) * lower)
    store<i8>(flags + i + (place >> lower), -1)
  }
  store<u64>(next, rest)
  for (let at = 0; at < length - uppers; at += 2)
    store<u16>(bytes + uppers + at, i8x16.bitmask(v128.load(flags + 8 * at)))
}

/** Flags the upper parts of four places, and returns their lower bits. */
function packFour(places: v128, lower: i32, masks: v128, shifts: v128, flags: usize): u64 {
  const uppers = i32x4.shr_u(places, lower)
  store<i8>(flags + i32x4.extract_lane(uppers, 0), -1)
  store<i8>(flags + i32x4.extract_lane(uppers, 1), -1, 1)
  store<i8>(flags + i32x4.extract_lane(uppers, 2), -1, 2)
  store<i8>(flags + i32x4.extract_lane(uppers, 3), -1, 3)
  const lows = i32x4.mul(v128.and(places, masks), shifts)
  const pairs = i64x2.extract_lane(lows, 0) | i64x2.extract_lane(lows, 1)
  return u32(pairs | (pairs >> 32))
}

/** See `entriesOf` in src/exchange/sparse/entries.ts. Writes whole groups of four. */
export function unpackChanges(codes: usize, count: i32, low: f32, high: f32, changes: usize): void {
  const lows = f32x4.splat(low)
  const highs = f32x4.splat(high)
  const signBits = i32x4.splat(signs)
  for (let i = 0; i < count; i += 4) {
    // Moves each lane's own magnitude bit to the top.
    const bits = i32x4.mul(i32x4.splat(load<u8>(codes++)), i32x4(1 << 27, 1 << 26, 1 << 25, 1 << 24))
    const sizes = v128.bitselect(highs, lows, i32x4.shr_s(bits, 31))
    v128.store(changes + 4 * i, v128.xor(sizes, v128.and(i32x4.shl(bits, 4), signBits)))
  }
}

/** See `toWords` there. Writes whole groups of eight. */
export function packWords(places: usize, codes: usize, count: i32, words: usize): void {
  for (let i = 0; i < count; i += 8, codes += 2) {
    // Each lane gets the byte with its code, and a product moves its two bits to the same places in all lanes.
    const bytes = i8x16.swizzle(v128.load16_splat(codes), i8x16(0, -1, 0, -1, 0, -1, 0, -1, 1, -1, 1, -1, 1, -1, 1, -1))
    const bits = i16x8.mul(bytes, i16x8(1 << 11, 1 << 10, 1 << 9, 1 << 8, 1 << 11, 1 << 10, 1 << 9, 1 << 8))
    const flags = v128.or(v128.and(bits, i16x8.splat(-0x8000)), v128.and(i16x8.shl(bits, 3), i16x8.splat(0x4000)))
    const indices = i16x8.narrow_i32x4_u(v128.load(places + 4 * i), v128.load(places + 4 * i, 16))
    v128.store(words + 2 * i, v128.or(indices, flags))
  }
}

/** The reverse. Takes whole groups of eight. */
export function unpackWords(words: usize, count: i32, places: usize, codes: usize): void {
  for (let i = 0; i < count; i += 8, codes += 2) {
    const eight = v128.load(words + 2 * i)
    const indices = v128.and(eight, i16x8.splat(0x3fff))
    v128.store(places + 4 * i, i32x4.extend_low_i16x8_u(indices))
    v128.store(places + 4 * i, i32x4.extend_high_i16x8_u(indices), 16)
    const negative = i16x8.bitmask(i16x8.shl(eight, 1))
    const high = i16x8.bitmask(eight)
    store<u16>(codes, (negative & 15) | ((high & 15) << 4) | ((negative & 240) << 4) | ((high & 240) << 8))
  }
}

// The next three loops take two entries at a time, in double precision. An odd last entry is there twice. With scalars, each conversion
// would wait for the one before it, and so for each cache miss.

/** See `addExactly` there. */
export function addOnGrid(values: usize, places: usize, changes: usize, count: i32, grid: f64): void {
  const grids = f64x2.splat(grid)
  const inverses = f64x2.splat(1 / grid)
  const halves = f64x2.splat(half)
  for (let at = 0; at < 4 * count; at += 8) {
    const a = values + 4 * load<u32>(places + at)
    const b = values + 4 * load<u32>(places + at, 4)
    const own = f64x2.promote_low_f32x4(v128.load32_lane(b, v128.load32_zero(a), 1))
    const rounded = f64x2.mul(f64x2.floor(f64x2.add(f64x2.mul(own, inverses), halves)), grids)
    const sums = f32x4.demote_f64x2_zero(f64x2.add(rounded, f64x2.promote_low_f32x4(v128.load64_zero(changes + at))))
    v128.store32_lane(a, sums, 0)
    v128.store32_lane(b, sums, 1)
  }
}

/** See `subtract` there. */
export function subtractEntries(values: usize, places: usize, changes: usize, count: i32, scale: f64): void {
  const scales = f64x2.splat(scale)
  for (let at = 0; at < 4 * count; at += 8) {
    const a = values + 4 * load<u32>(places + at)
    const b = values + 4 * load<u32>(places + at, 4)
    const own = f64x2.promote_low_f32x4(v128.load32_lane(b, v128.load32_zero(a), 1))
    const change = f64x2.mul(scales, f64x2.promote_low_f32x4(v128.load64_zero(changes + at)))
    const left = f32x4.demote_f64x2_zero(f64x2.sub(own, change))
    v128.store32_lane(a, left, 0)
    v128.store32_lane(b, left, 1)
  }
}

/** See `discount` there. */
export function discountEntries(unsent: usize, places: usize, changes: usize, count: i32, scale: f64): void {
  const scales = f64x2.splat(scale)
  const halves = f64x2.splat(half)
  const rounding = i32x4.splat(halfMagnitudes + 1)
  for (let at = 0; at < 4 * count; at += 8) {
    const a = unsent + 2 * load<u32>(places + at)
    const b = unsent + 2 * load<u32>(places + at, 4)
    const owed = f64x2.promote_low_f32x4(v128.load16_lane(b, v128.load16_lane(a, i32x4.splat(0), 1), 3))
    const middle = f64x2.mul(owed, halves)
    const centred = f64x2.sub(middle, f64x2.mul(scales, f64x2.promote_low_f32x4(v128.load64_zero(changes + at))))
    const radius = f64x2.abs(middle)
    const twice = f64x2.sub(
      f64x2.add(owed, f64x2.abs(f64x2.add(centred, radius))),
      f64x2.abs(f64x2.sub(centred, radius)),
    )
    const left = i32x4.add(f32x4.demote_f64x2_zero(f64x2.mul(twice, halves)), rounding)
    v128.store16_lane(a, left, 1)
    v128.store16_lane(b, left, 3)
  }
}

/** See `addUnsent` in src/exchange/sparse/unsent.ts. The count is a multiple of four. */
export function addUnsent(target: usize, values: usize, unsent: usize, count: i32, share: f32): void {
  const shares = f32x4.splat(share)
  for (; count > 0; count -= 4) {
    v128.store(target, f32x4.add(v128.load(values), f32x4.mul(shares, i32x4.shl(v128.load16x4_u(unsent), 16))))
    target += 16
    values += 16
    unsent += 8
  }
}

/** See `replaceMeans` in src/exchange/sparse/moment-sums.ts. The count is a multiple of four. */
export function rescaleRow(
  row: usize,
  count: i32,
  ratios: usize,
  means: usize,
  ratio: f32,
  mean: f32,
  most: f32,
): void {
  const rowRatios = f32x4.splat(ratio)
  const rowMeans = f32x4.splat(mean)
  const limits = f32x4.splat(most)
  for (let at = 0; at < 4 * count; at += 16) {
    const scaled = f32x4.mul(v128.load(row + at), f32x4.pmin(limits, f32x4.mul(rowRatios, v128.load(ratios + at))))
    v128.store(row + at, f32x4.add(scaled, f32x4.mul(rowMeans, v128.load(means + at))))
  }
}

/** See src/peer/external/rounding.ts. The count is a multiple of four. */
export function roundToBfloat16(values: usize, count: i32): void {
  const belowHalf = i32x4.splat(halfMagnitudes)
  for (let at = 0; at < 4 * count; at += 16) {
    const bits = v128.load(values + at)
    const raised = i32x4.add(i32x4.add(bits, belowHalf), i32x4.shr_u(i32x4.shl(bits, 15), 31))
    v128.store(values + at, i32x4.shl(i32x4.shr_u(raised, 16), 16))
  }
}
