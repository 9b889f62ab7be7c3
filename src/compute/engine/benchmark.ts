import { median } from '../../core/math/median.ts'
import { random } from '../../core/math/random.ts'
import { layoutParameters } from '../../core/model/layout.ts'
import { type Arena, createArena } from '../../core/vectors/arena.ts'
import { type GptInit, gpt } from '../models/gpt.ts'
import { clipping } from '../optim/clip.ts'
import { createOptimizer, type OptimizerConfig } from '../optim/registry.ts'
import { GraphBuilder } from './builder.ts'
import type { BackendName, TrainingGraph, TrainingMemory } from './engine.ts'
import { onnxEngine } from './onnx-engine.ts'
import { openSession } from './open-session.ts'
import type { Session } from './session.ts'

export const benchmarkPresets = {
  small: { model: { layers: 4, width: 128, heads: 4, context: 64, vocabulary: 256 }, batch: 8, rounds: 40 },
  medium: { model: { layers: 6, width: 384, heads: 6, context: 256, vocabulary: 512 }, batch: 4, rounds: 9 },
} satisfies Record<string, { model: GptInit; batch: number; rounds: number }>

export type BenchmarkPreset = keyof typeof benchmarkPresets

export interface BenchmarkStepInit {
  preset: BenchmarkPreset
  /** CPU threads. Must be >= 1. */
  threads: number
  /** @default 'adamw' */
  optimizer?: OptimizerConfig['kind']
  /** Examples in a batch. @default the preset's */
  batch?: number
}

export interface StepBenchmark {
  preset: BenchmarkPreset
  backend: BackendName
  threads: number
  /** Milliseconds of loss and gradients, median. */
  forwardBackwardMs: number
  optimizer: OptimizerConfig['kind']
  /** Milliseconds of an update with clipping, median. */
  optimizerMs: number
  /** 6 x parameters x tokens of a step / `forwardBackwardMs`, in 10^9 per second. */
  gflops: number
  /** The GFLOPS of a product of two 1152 x 1152 matrices: the upper bound on this backend. */
  matmulGflops: number
  /** `gflops` as a share of `matmulGflops`. */
  fraction: number
  /** Share of the update in the time of the whole step. */
  optimizerFraction: number
  /** Milliseconds to trace and compile the model. */
  compileMs: number
  /** Size of the parameter vector. */
  parameterBytes: number
  /** Minimum memory for the step's intermediate values. */
  activationBytes: number
  /** Peak memory of this process. */
  peakMemoryBytes: number
}

/**
 * Measures a training step and a matrix product alternately, so that other load on the machine affects both.
 */
export async function benchmarkStep(given: BenchmarkStepInit): Promise<StepBenchmark> {
  const { preset, threads, optimizer = 'adamw' } = given
  const { model: init, rounds } = benchmarkPresets[preset]
  const batchSize = given.batch ?? benchmarkPresets[preset].batch
  const model = gpt(init)
  const layout = layoutParameters(model.parameters)
  const arena = createArena()
  const memory = { layout, parameters: arena.floats(layout.length), gradients: arena.floats(layout.length) }
  const stream = random('benchmark')
  for (const { name, offset, length } of layout.tensors) {
    const { initialize } = model.parameters.find(parameter => parameter.name === name)!
    initialize(memory.parameters.subarray(offset, offset + length), stream)
  }
  const tokens = () => Int32Array.from({ length: model.tokens(batchSize) }, () => stream.integer(init.vocabulary))
  const batch = { inputs: tokens(), targets: tokens() }
  const engine = onnxEngine({ threads })
  const start = performance.now()
  const graph = await engine.compileTraining(model, batchSize, memory)
  const compileMs = performance.now() - start
  const product = await openProduct(threads)
  try {
    const times = await timeAlternately(rounds, {
      step: { run: () => graph.lossAndGradients(batch), repeat: 1 },
      product: { run: () => product.run({}), repeat: 4 },
      optimizer: { run: updater(optimizer, graph, memory, arena), repeat: 1 },
    })
    const gflops = (6 * layout.length * model.tokens(batchSize)) / times.step / 1e6
    const matmulGflops = (2 * side ** 3) / times.product / 1e6
    return {
      preset,
      backend: engine.backend,
      threads,
      optimizer,
      forwardBackwardMs: times.step,
      optimizerMs: times.optimizer,
      gflops,
      matmulGflops,
      fraction: gflops / matmulGflops,
      optimizerFraction: times.optimizer / (times.step + times.optimizer),
      compileMs,
      parameterBytes: 4 * layout.length,
      activationBytes: graph.activationBytes ?? 0,
      peakMemoryBytes: 1024 * process.resourceUsage().maxRSS,
    }
  } finally {
    await graph.release()
    await product.release()
  }
}

/** The side is not 1,024, with which the product is slower than it can be: see passes/padded-products.ts. */
const side = 1152

function openProduct(threads: number): Promise<Session> {
  const build = new GraphBuilder()
  const type = { shape: [side, side], dtype: 'float32' } as const
  const [a, b] = [build.input('a', type), build.input('b', type)]
  const output = build.add('MatMul', [a, b], { transposeA: false, transposeB: false })
  const memory = () => new Float32Array(side * side).fill(0.5)
  const graph = build.finish(new Map([['product', output]]))
  return openSession(graph, { a: memory(), b: memory(), product: memory() }, { provider: 'cpu', threads })
}

function updater(
  kind: OptimizerConfig['kind'],
  graph: TrainingGraph,
  { layout, parameters, gradients }: TrainingMemory,
  arena: Arena,
): () => unknown {
  const optimizer = createOptimizer({ kind })(layout, graph)
  const state = Object.values(optimizer.state).map(({ length }) => arena.floats(length))
  let age = 0
  return () => optimizer.update(parameters, gradients, state, 1e-6, age++, clipping(gradients, 1).scale)
}

interface Task {
  run(): unknown
  /**
   * Consecutive runs per round. If there are several, the first is not counted, because the other task has filled the
   * caches.
   */
  repeat: number
}

/** Median milliseconds per run of each task, over `rounds` rounds after one warm-up round. */
async function timeAlternately<Name extends string>(
  rounds: number,
  tasks: Readonly<Record<Name, Task>>,
): Promise<Record<Name, number>> {
  const names = Object.keys(tasks) as Name[]
  const times = Object.fromEntries(names.map(name => [name, [] as number[]])) as Record<Name, number[]>
  for (let round = -1; round < rounds; round++) {
    for (const name of names) {
      const { run, repeat } = tasks[name]
      for (let i = 0; i < repeat; i++) {
        const start = performance.now()
        await run()
        if (round >= 0 && (i > 0 || repeat === 1)) times[name].push(performance.now() - start)
      }
    }
  }
  return Object.fromEntries(names.map(name => [name, median(times[name])])) as Record<Name, number>
}
