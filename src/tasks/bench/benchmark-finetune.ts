import { type BlockwiseModel, prepareBase } from '../../compute/blockwise/prepare-base.ts'
import type { TracedBackend } from '../../compute/engine/engine.ts'
import { adapterModel } from '../../compute/models/adapter.ts'
import { createBase } from '../../compute/models/create-frozen.ts'
import { createOptimizer } from '../../compute/optim/registry.ts'
import { openReplica } from '../../compute/replica/open-replica.ts'
import { initialParameters } from '../../compute/trainer/assemble-trainer.ts'
import { trainingBytes } from '../../compute/trainer/memory-limit.ts'
import { random } from '../../core/math/random.ts'
import { layoutParameters } from '../../core/model/layout.ts'
import { createArena } from '../../core/vectors/arena.ts'
import { isGguf } from '../../pretrained/gguf/is-gguf.ts'
import { storedBase } from '../../pretrained/gguf/locate-tensors.ts'
import { unsplitPath } from '../../pretrained/gguf/split-gguf.ts'
import type { FetchInit } from '../../pretrained/model-progress.ts'
import { cachedModelPath } from '../../run/model-files/cached-model-path.ts'
import { cacheModel } from '../../run/model-files/identify-models.ts'
import { ModelCache } from '../../run/model-files/model-cache.ts'

export interface FinetuneBenchmarkInit {
  context: number
  rank: number
  steps: number
  threads: number
  backend: TracedBackend
  memory?: number
}

interface FinetuneBenchmark {
  tokensPerSecond: number
  /** The median duration of a step. The first step compiles, so it counts only if it is the only one. */
  stepSeconds: number
  /** The peak resident memory of the process. */
  peakBytes: number
  predictedBytes: number
  plan: string
  /** The loss of the last step. */
  loss: number
  gradientNorm: number
}

/**
 * Returns the path of a model as a single GGUF file. Other kinds of model are downloaded, converted or merged into the
 * cache, as for a run.
 */
export async function baseFile(file: string, init: FetchInit): Promise<string> {
  if (unsplitPath(file) === file && (await isGguf(file))) return file
  return await cachedModelPath({ file, ...(await cacheModel({ file, sha256: '', bytes: 0 }, new ModelCache(), init)) })
}

/** Times LoRA steps with AdamW on one row of random tokens. */
export async function benchmarkFinetune(
  path: string,
  { context, rank, steps, threads, backend, memory }: FinetuneBenchmarkInit,
  { signal, report }: { signal: AbortSignal; report(line: string): void },
): Promise<FinetuneBenchmark> {
  const base = await createBase(await storedBase(path))
  const { vocabulary } = base.model
  const model = adapterModel({ rank, context })({
    data: { kind: 'text', vocabulary },
    seed: 0,
    file: '',
    base,
  }) as BlockwiseModel
  const layout = layoutParameters(model.parameters)
  const optimizer = createOptimizer.settings.parse({ kind: 'adamw' })
  const shapes = [{ rows: 1, time: context, packed: false }]
  const reservedBytes = trainingBytes(layout, optimizer)
  const workload = { parts: model.parts, shapes, tapes: 1, graphTokens: backend === 'cpu' ? context : undefined }
  const plan = await prepareBase(model, { ...workload, reservedBytes, memory, signal })
  report(plan.warning ?? plan.summary)
  const arena = createArena()
  const parameters = initialParameters(model, layout, 0, arena)
  const settings = { batchSize: 1, microBatches: 1, gradientClip: 1, precision: 'float32', optimizer, threads } as const
  const replica = await openReplica(backend, { ...settings, model, layout, parameters, arena, plan })
  const stream = random('tokens')
  const tokens = Int32Array.from({ length: context + 1 }, () => stream.integer(vocabulary))
  const batch = { inputs: tokens.subarray(0, -1), targets: tokens.subarray(1) }
  const seconds: number[] = []
  let last = { loss: Number.NaN, gradientNorm: Number.NaN }
  try {
    for (let age = 0; age < steps; age++) {
      const start = performance.now()
      last = await replica.update(batch, { learningRate: 1e-3, age, seed: 0, signal })
      seconds.push((performance.now() - start) / 1000)
      signal.throwIfAborted()
      report(`step ${age + 1} of ${steps}: ${seconds[age]!.toFixed(2)} s`)
    }
  } finally {
    await replica.release()
  }
  const timed = seconds.slice(steps > 1 ? 1 : 0).sort((a, b) => a - b)
  const stepSeconds = timed[timed.length >> 1]!
  return {
    tokensPerSecond: context / stepSeconds,
    stepSeconds,
    peakBytes: 1024 * process.resourceUsage().maxRSS,
    predictedBytes: plan.predictedBytes,
    plan: plan.summary,
    ...last,
  }
}
