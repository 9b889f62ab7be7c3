import { matMul, tensor2d } from '@tensorflow/tfjs-core'
import { onBackend } from './active-backend.ts'
import { GraphBuilder } from './builder.ts'
import type { BackendProbe } from './choose-backend.ts'
import { loadBackend } from './eager/load-backend.ts'
import { type BuiltInBackend, type EagerBackend, isEager, type TracedBackend } from './engine.ts'
import type { Value } from './graph.ts'
import { openSession } from './open-session.ts'

/** Probe results of a working backend. */
export type Working = Pick<BackendProbe, 'accelerated' | 'found'>

const matrix = { values: [1, 2, 3, 4], squared: '7,10,15,22' }

/**
 * Runs a small computation on a backend.
 * @public called in a child process by `probeBackend`
 */
export function tryBackend(name: BuiltInBackend, threads: number): Promise<Working> {
  return isEager(name) ? tryEager(name) : tryTraced(name, threads)
}

/** Squares a matrix on a provider of onnxruntime. Also measures the speed of WebGPU. */
async function tryTraced(provider: TracedBackend, threads: number): Promise<Working> {
  const build = new GraphBuilder()
  const x = build.input('x', { shape: [2, 2], dtype: 'float32' })
  const square = build.finish(new Map([['y', product(build, x, x)]]))
  const session = await openSession(square, {}, { provider, threads: 1 })
  expectSquare((await session.run({ x: Float32Array.from(matrix.values) })).y!)
  if (provider === 'webgpu') return await measureWebgpu(threads)
  await convolve(provider)
  const { env } = await import('onnxruntime-node')
  return { accelerated: provider === 'cuda', found: `computes, onnxruntime-node ${env.versions.node ?? ''}`.trim() }
}

/** Runs a convolution, which loads cuDNN. CUDA multiplies matrices without that library, but models need it. */
async function convolve(provider: TracedBackend): Promise<void> {
  const build = new GraphBuilder()
  const x = build.input('x', { shape: [1, 1, 2, 2], dtype: 'float32' })
  const y = build.add('Conv', [x, x], { strides: [1, 1], dilations: [1, 1], before: [0, 0], after: [0, 0], group: 1 })
  const session = await openSession(build.finish(new Map([['y', y]])), {}, { provider, threads: 1 })
  await session.run({ x: Float32Array.from(matrix.values) })
}

/** Squares a matrix on a backend of tfjs. */
async function tryEager(backend: EagerBackend): Promise<Working> {
  const { registered, device } = await loadBackend(backend)
  expectSquare(
    onBackend(registered, () => {
      const x = tensor2d(matrix.values, [2, 2])
      return matMul(x, x).dataSync()
    }),
  )
  return { accelerated: device === 'gpu', found: device === undefined ? 'computes' : `computes on the ${device}` }
}

function expectSquare(values: ArrayLike<number>): void {
  const answer = Array.from(values).join()
  if (answer !== matrix.squared) throw new Error(`computed ${answer} instead of ${matrix.squared}`)
}

const product = (build: GraphBuilder, a: Value, b: Value): Value =>
  build.add('MatMul', [a, b], { transposeA: false, transposeB: false })

/** Required speedup of a device. With less, the CPU would be faster in all operations other than matrix products. */
const REQUIRED_SPEEDUP = 2

/**
 * Measures matrix products on WebGPU and on the CPU. onnxruntime does not report whether the adapter is a GPU or
 * software (SwiftShader, llvmpipe), but a software adapter uses more processor time for a product than the CPU
 * provider.
 */
async function measureWebgpu(threads: number): Promise<Working> {
  let speed = 0
  let processorSpeedup = 0
  // Starts with a small product: a slow adapter would take seconds for the size that keeps a GPU busy.
  for (const side of [128, 1024]) {
    const gpu = await timeProducts('webgpu', side, threads)
    const cpu = await timeProducts('cpu', side, threads)
    speed = cpu.wallMs / gpu.wallMs
    processorSpeedup = cpu.processorMs / gpu.processorMs
    if (speed < 1 / 20) break
  }
  const found = `computes ${speed.toPrecision(2)} times as fast as the cpu backend with ${threads} thread${threads > 1 ? 's' : ''}`
  if (processorSpeedup < REQUIRED_SPEEDUP) return { accelerated: false, found: `${found}, with a software adapter` }
  if (speed < REQUIRED_SPEEDUP) return { accelerated: false, found: `${found}: no gain` }
  return { accelerated: true, found }
}

interface Timing {
  wallMs: number
  /** Processor time of all threads of this process. */
  processorMs: number
}

/** The fastest of three runs after a warm-up run, which compiles. */
async function timeProducts(provider: TracedBackend, side: number, threads: number): Promise<Timing> {
  const session = await openSession(products(side), {}, { provider, threads })
  const x = Float32Array.of(1 / side)
  await session.run({ x })
  let fastest: Timing = { wallMs: Number.POSITIVE_INFINITY, processorMs: 0 }
  for (let i = 0; i < 3; i++) {
    const start = performance.now()
    const before = process.cpuUsage()
    await session.run({ x })
    const wallMs = performance.now() - start
    const { user, system } = process.cpuUsage(before)
    if (wallMs < fastest.wallMs) fastest = { wallMs, processorMs: (user + system) / 1000 }
  }
  return fastest
}

/** Products of matrices that are generated on the device, so that only one number is transferred. */
function products(side: number) {
  const build = new GraphBuilder()
  const start = build.add('Expand', [build.input('x', { shape: [1, 1], dtype: 'float32' })], { shape: [side, side] })
  let power = start
  for (let i = 0; i < 4; i++) power = product(build, power, start)
  return build.finish(new Map([['mean', build.add('ReduceMean', [power], { axes: [0, 1], keepDims: true })]]))
}
