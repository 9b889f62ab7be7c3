/**
 * Claim: a traced step is many times faster than the same step operation by operation on tfjs's JavaScript backend, which
 * is what a model that cannot be traced falls back to. Forward and backward on one thread, in turns: the small GPT of
 * `murmur bench step`, and the default cnn on 4 random images of 28 x 28. Prints medians and their ratio.
 *
 *   npx node experiments/training/eager-step.ts [rounds]
 */
import { createEngine } from '../../src/compute/engine/create-engine.ts'
import type { Batch } from '../../src/compute/engine/engine.ts'
import { cnn } from '../../src/compute/models/cnn.ts'
import { gpt } from '../../src/compute/models/gpt.ts'
import type { Model } from '../../src/compute/models/model.ts'
import { median } from '../../src/core/math/median.ts'
import { random } from '../../src/core/math/random.ts'
import { layoutParameters } from '../../src/core/model/layout.ts'
import { sharedFloats } from '../../src/core/vectors/parameters.ts'

const rounds = Number(process.argv[2] ?? 5)
const backends = ['cpu', 'javascript'] as const
const stream = random('eager step')

function batchOf(model: Model, batchSize: number): Batch {
  return Object.fromEntries(
    model.inputs(batchSize).map(({ name, shape, dtype }) => {
      const length = shape.reduce((product, size) => product * size, 1)
      const integers = () => Int32Array.from({ length }, () => stream.integer(10))
      return [name, dtype === 'int32' ? integers() : Float32Array.from({ length }, () => stream.next())]
    }),
  )
}

async function compare(name: string, model: Model, batchSize: number): Promise<void> {
  const layout = layoutParameters(model.parameters)
  const parameters = sharedFloats(layout.length)
  for (const { name, offset, length } of layout.tensors) {
    const { initialize } = model.parameters.find(parameter => parameter.name === name)!
    initialize(parameters.subarray(offset, offset + length), stream)
  }
  const batch = batchOf(model, batchSize)
  const times = { cpu: [] as number[], javascript: [] as number[] }
  const graphs = await Promise.all(
    backends.map(async backend => {
      const engine = await createEngine({ backend, strict: true })
      const memory = { layout, parameters, gradients: sharedFloats(layout.length) }
      return await engine.compileTraining(model, batchSize, memory)
    }),
  )
  for (let round = 0; round < rounds; round++) {
    for (const [i, backend] of backends.entries()) {
      // The first run, on caches that the other backend left, does not count.
      for (let run = 0; run < (backend === 'cpu' ? 5 : 1); run++) {
        const start = performance.now()
        await graphs[i]!.lossAndGradients(batch)
        if (run > 0 || backend !== 'cpu') times[backend].push(performance.now() - start)
      }
    }
  }
  const [traced, eager] = [median(times.cpu), median(times.javascript)]
  console.log(
    `${name}: cpu ${traced.toFixed(1)} ms, javascript ${eager.toFixed(0)} ms, ${(eager / traced).toFixed(0)} x`,
  )
  for (const graph of graphs) await graph.release()
}

await compare('gpt', gpt({ layers: 4, width: 128, heads: 4, context: 64, vocabulary: 256 }), 8)
await compare('cnn', cnn({ shape: [28, 28, 1], channels: [16, 32], kernel: 5, hidden: [128], classes: 10 }), 4)
