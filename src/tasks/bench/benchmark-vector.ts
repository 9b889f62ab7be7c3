import { setImmediate } from 'node:timers/promises'
import { adamw } from '../../compute/optim/adamw.ts'
import { sgd } from '../../compute/optim/sgd.ts'
import { MurmurError } from '../../core/errors.ts'
import { median } from '../../core/math/median.ts'
import { random } from '../../core/math/random.ts'
import { layoutParameters } from '../../core/model/layout.ts'
import { createArena, type Simd, simdFor } from '../../core/vectors/arena.ts'
import { sharedFloats } from '../../core/vectors/parameters.ts'
import { topK } from '../../core/vectors/top-k.ts'
import { addScaled, sumOfSquares } from '../../core/vectors/vector.ts'
import { boundsLength } from '../../exchange/compression/codec.ts'
import { float16 } from '../../exchange/compression/float16.ts'
import { int8 } from '../../exchange/compression/int8.ts'
import { halfCorrection } from '../../exchange/pairing/correction.ts'

export interface VectorBenchmark {
  /** The number of values in each vector. */
  values: number
  /** The memory bandwidth, in 10^9 bytes read and written a second: the better of `copyGBps` and `triadGBps`. */
  bandwidthGBps: number
  /** The bandwidth of copying a vector with `set`. */
  copyGBps: number
  /** The bandwidth of computing target = a + s b in SIMD. */
  triadGBps: number
  loops: Record<LoopName, LoopBenchmark>
}

interface LoopBenchmark {
  /** The bytes read and written for each value, counting each access once. */
  bytes: number
  /** The nanoseconds per value in plain TypeScript. */
  plainNs: number
  /** The nanoseconds per value in WebAssembly SIMD. */
  simdNs: number
  GBps: number
  /**
   * The loop's share of the memory bandwidth. A loop that writes where it has read may exceed 1, because nothing is
   * fetched only to be overwritten.
   */
  fraction: number
}

type LoopName = keyof typeof loops

const REPETITIONS = 9
/** The share of the values that top-k picks. */
const TOP = 0.01
const codecs = { int8, float16 }
type CodecName = keyof typeof codecs

interface Vectors {
  parameters: Float32Array<SharedArrayBuffer>
  gradients: Float32Array<SharedArrayBuffer>
  moment: Float32Array<SharedArrayBuffer>
  squares: Float32Array<SharedArrayBuffer>
  bounds: Float32Array<SharedArrayBuffer>
  encoded: Record<CodecName, Uint8Array<SharedArrayBuffer>>
  places: Uint32Array<SharedArrayBuffer>
}

interface Loop {
  bytes: number
  /**
   * Prepares the loop once, and returns the function to time. With `simd`, the vectors lie in WebAssembly memory;
   * without it, they are plain arrays.
   */
  over(vectors: Vectors, simd: Simd | undefined): () => unknown
}

const layoutOf = ({ length }: Float32Array) => layoutParameters([{ name: 'all', shape: [1, length], part: 'all' }])

const loops = {
  adamw: {
    bytes: 28,
    over({ parameters, gradients, moment, squares }) {
      const optimizer = adamw()(layoutOf(parameters))
      let age = 0
      return () => optimizer.update(parameters, gradients, [moment, squares], 1e-6, age++, 0.5)
    },
  },
  momentum: {
    bytes: 20,
    over: ({ parameters, gradients, moment }) => {
      const optimizer = sgd()(layoutOf(parameters))
      return () => optimizer.update(parameters, gradients, [moment], 1e-6, 0, 0.5)
    },
  },
  clip: {
    bytes: 4,
    over:
      ({ gradients }) =>
      () =>
        sumOfSquares(gradients),
  },
  delta: {
    bytes: 12,
    over:
      ({ parameters, gradients }) =>
      () =>
        addScaled(parameters, gradients, 1e-6),
  },
  mix: {
    bytes: 12 + 4 / 256,
    over:
      ({ moment, parameters, bounds }) =>
      () =>
        halfCorrection(moment, parameters, bounds),
  },
  int8Encode: encoding('int8', 'encodeInt8'),
  int8Decode: decoding('int8', 'decodeInt8'),
  float16Encode: encoding('float16', 'encodeFloat16'),
  float16Decode: decoding('float16', 'decodeFloat16'),
  int8Send: {
    bytes: encodedBytes('int8'),
    over:
      ({ gradients }) =>
      () =>
        consume(int8.encode(gradients)),
  },
  int8Receive: {
    bytes: encodedBytes('int8'),
    over:
      ({ moment, encoded }) =>
      () =>
        int8.decoder(moment).write(encoded.int8),
  },
  topK: {
    bytes: 4 + 4 * TOP,
    over:
      ({ gradients, places }) =>
      () =>
        topK(gradients, places),
  },
} satisfies Record<string, Loop>

/** Returns the bytes of one float32 value plus those of its encoded form. */
function encodedBytes(codec: CodecName): number {
  return 4 + codecs[codec].encodedLength(256) / 256
}

function encoding(codec: CodecName, loop: 'encodeInt8' | 'encodeFloat16'): Loop {
  return {
    bytes: encodedBytes(codec),
    over({ gradients, encoded }, simd) {
      if (!simd) return () => consume(codecs[codec].encode(gradients))
      return () => simd.loops[loop](gradients.byteOffset, gradients.length, encoded[codec].byteOffset)
    },
  }
}

function decoding(codec: CodecName, loop: 'decodeInt8' | 'decodeFloat16'): Loop {
  return {
    bytes: encodedBytes(codec),
    over({ moment, encoded }, simd) {
      if (!simd) return () => codecs[codec].decoder(moment).write(encoded[codec])
      return () => simd.loops[loop](encoded[codec].byteOffset, moment.byteOffset, moment.length)
    },
  }
}

/**
 * Times the loops of training and exchange, with and without SIMD, against the memory bandwidth. All results are
 * medians of interleaved repetitions.
 * @throws MurmurError `BACKEND_UNAVAILABLE`
 */
export async function benchmarkVector(values: number, signal: AbortSignal): Promise<VectorBenchmark> {
  const arena = createArena()
  const fast = vectorsIn(length => arena.floats(length), values)
  const plain = vectorsIn(sharedFloats, values)
  const { encoded, ...vectors } = fast
  const simd = simdFor(0, ...Object.values(vectors), ...Object.values(encoded))
  if (!simd) throw new MurmurError({ code: 'BACKEND_UNAVAILABLE', message: 'No WebAssembly SIMD, or no memory for it' })
  const { moment, parameters, gradients } = fast
  const m = moment.byteOffset
  const w = parameters.byteOffset
  const g = gradients.byteOffset
  const tasks: Record<string, () => unknown> = {
    copy: () => moment.set(gradients),
    triad: () => simd.loops.triad(m, w, g, values, 0.5),
  }
  for (const [name, { over }] of Object.entries<Loop>(loops)) {
    tasks[`simd ${name}`] = over(fast, simd)
    tasks[`plain ${name}`] = over(plain, undefined)
  }
  const ns = await timeInTurns(tasks, values, signal)
  const copyGBps = 8 / ns.copy!
  const triadGBps = 12 / ns.triad!
  const bandwidthGBps = Math.max(copyGBps, triadGBps)
  const benchmarks = Object.entries<Loop>(loops).map(([name, { bytes }]) => {
    const plainNs = ns[`plain ${name}`]!
    const simdNs = ns[`simd ${name}`]!
    return [name, { bytes, plainNs, simdNs, GBps: bytes / simdNs, fraction: bytes / simdNs / bandwidthGBps }]
  })
  return { values, bandwidthGBps, copyGBps, triadGBps, loops: Object.fromEntries(benchmarks) }
}

function vectorsIn(floats: (length: number) => Float32Array<SharedArrayBuffer>, length: number): Vectors {
  const stream = random('vectors')
  const noise = Float32Array.from({ length: 4099 }, () => 0.02 * stream.normal()) // repeated: drawing more takes long
  const filled = (shift: number) => {
    const vector = floats(length)
    for (let i = 0; i < length; i++) vector[i] = noise[(i + shift) % noise.length]!
    return vector
  }
  const bytes = (count: number) => {
    const room = floats(Math.ceil(count / 4))
    return new Uint8Array(room.buffer, room.byteOffset, count)
  }
  const places = floats(Math.floor(TOP * length))
  return {
    parameters: filled(0),
    gradients: filled(1000),
    moment: floats(length),
    squares: floats(length),
    bounds: floats(boundsLength(length)).fill(1e-4),
    encoded: { int8: bytes(int8.encodedLength(length)), float16: bytes(float16.encodedLength(length)) },
    places: new Uint32Array(places.buffer, places.byteOffset, places.length),
  }
}

/** Runs the tasks in turns, and returns each one's median nanoseconds per value. The first turn is not counted. */
async function timeInTurns(
  tasks: Readonly<Record<string, () => unknown>>,
  values: number,
  signal: AbortSignal,
): Promise<Record<string, number>> {
  const times = new Map(Object.keys(tasks).map(name => [name, [] as number[]]))
  for (let repetition = 0; repetition <= REPETITIONS; repetition++) {
    for (const [name, run] of Object.entries(tasks)) {
      await setImmediate()
      signal.throwIfAborted()
      const start = performance.now()
      run()
      if (repetition > 0) times.get(name)!.push(performance.now() - start)
    }
  }
  return Object.fromEntries([...times].map(([name, each]) => [name, (median(each) * 1e6) / values]))
}

function consume(chunks: Iterable<unknown>): void {
  for (const _ of chunks);
}
