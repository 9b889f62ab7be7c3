/**
 * Claim: a whole training step takes less time than PyTorch's for the same GPT, threads and machine. Forward, backward,
 * clipping and AdamW from the same parameters, in turns with a Python process. Prints the median of every turn's ratio, and
 * fails if the losses of the first steps differ by more than 1e-5. Needs a Python that imports torch.
 *
 *   npx node experiments/training/pytorch-step.ts --python python3 --preset small --batch 8 --threads 1 --turns 20 --steps 5 [--compile]
 */

import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { type BenchmarkPreset, benchmarkPresets } from '../../src/compute/engine/benchmark.ts'
import { gpt } from '../../src/compute/models/gpt.ts'
import { createOptimizer } from '../../src/compute/optim/registry.ts'
import { openReplica } from '../../src/compute/replica/open-replica.ts'
import { rawBytes } from '../../src/core/bytes/raw-bytes.ts'
import { median } from '../../src/core/math/median.ts'
import { random } from '../../src/core/math/random.ts'
import { layoutParameters } from '../../src/core/model/layout.ts'
import { createArena } from '../../src/core/vectors/arena.ts'

const { values: options } = parseArgs({
  options: {
    python: { type: 'string', default: 'python3' },
    preset: { type: 'string', default: 'small' },
    batch: { type: 'string' },
    threads: { type: 'string', default: '1' },
    turns: { type: 'string', default: '20' },
    steps: { type: 'string', default: '5' },
    compile: { type: 'boolean', default: false },
  },
})
const preset = benchmarkPresets[options.preset as BenchmarkPreset]
const batchSize = Number(options.batch ?? preset.batch)
const threads = Number(options.threads)
/** Timed in a turn, after one that is not. Short turns suit a machine whose speed changes. */
const steps = Number(options.steps)
const learningRate = 1e-4
const gradientClip = 1

const model = gpt(preset.model)
const layout = layoutParameters(model.parameters)
const arena = createArena()
const parameters = arena.floats(layout.length)
const stream = random('pytorch step')
for (const { name, offset, length } of layout.tensors) {
  const { initialize } = model.parameters.find(parameter => parameter.name === name)!
  initialize(parameters.subarray(offset, offset + length), stream)
}
const tokens = () => Int32Array.from({ length: model.tokens(batchSize) }, () => stream.integer(model.vocabulary))
const batch = { inputs: tokens(), targets: tokens() }
const optimizer = createOptimizer.settings.parse({ kind: 'adamw' })

interface Turn {
  ms: number
  processorMs: number
  losses: number[]
  productMs: number
}

const child = spawn(options.python, [fileURLToPath(import.meta.resolve('./pytorch-step.py'))], {
  stdio: ['pipe', 'pipe', 'inherit'],
})
const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]()
const { compile } = options
const config = { ...preset.model, ...optimizer, batch: batchSize, threads, learningRate, gradientClip, compile }
child.stdin.write(`${JSON.stringify({ ...config, tensors: layout.tensors })}\n`)
for (const values of [parameters, batch.inputs, batch.targets]) {
  child.stdin.write(rawBytes(values).slice())
}

async function pytorch(): Promise<Turn> {
  child.stdin.write(`${steps}\n`)
  const { value, done } = await lines.next()
  if (done) throw new Error(`Expected ${options.python} to import torch and answer, but it ended`)
  return JSON.parse(value)
}

const replica = await openReplica('cpu', {
  model,
  layout,
  parameters,
  arena,
  batchSize,
  microBatches: 1,
  optimizer,
  gradientClip,
  precision: 'float32',
  threads,
})
let age = 0

async function murmur(): Promise<Omit<Turn, 'productMs'>> {
  const losses: number[] = []
  const times: number[] = []
  const busy: number[] = []
  for (let i = 0; i <= steps; i++) {
    const [wall, processor] = [performance.now(), process.cpuUsage()]
    const { loss } = await replica.update(batch, { learningRate, age: age++, seed: 0 })
    const { user, system } = process.cpuUsage(processor)
    losses.push(loss)
    times.push(performance.now() - wall)
    busy.push((user + system) / 1000)
  }
  return { losses, ms: median(times.slice(1)), processorMs: median(busy.slice(1)) }
}

const turns: { torch: Turn; ours: Omit<Turn, 'productMs'> }[] = []
for (let turn = 0; turn <= Number(options.turns); turn++) turns.push({ torch: await pytorch(), ours: await murmur() })
child.stdin.end()
await replica.release()

const difference = Math.max(...turns[0]!.ours.losses.map((loss, i) => Math.abs(loss - turns[0]!.torch.losses[i]!)))
/** The operations of a step's products with weights, in products of 1024 x 1024. They alone take `productsRatio` of PyTorch's step. */
const products = (6 * layout.length * model.tokens(batchSize)) / (2 * 1024 ** 3)
const counted = turns.slice(1)
const of = (value: (turn: (typeof turns)[number]) => number) => median(counted.map(value))
console.log(
  JSON.stringify({
    ...options,
    batch: batchSize,
    murmurMs: of(({ ours }) => ours.ms),
    pytorchMs: of(({ torch }) => torch.ms),
    ratio: of(({ ours, torch }) => ours.ms / torch.ms),
    processorRatio: of(({ ours, torch }) => ours.processorMs / torch.processorMs),
    pytorchProductGflops: of(({ torch }) => (2 * 1024 ** 3) / torch.productMs / 1e6),
    productsRatio: of(({ torch }) => (products * torch.productMs) / torch.ms),
    difference,
  }),
)
if (difference > 1e-5) throw new Error(`Expected equal losses, got a difference of ${difference}`)
