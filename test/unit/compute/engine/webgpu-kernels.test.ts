import { dropout, matMul, mean, type Scalar } from '@tensorflow/tfjs-core'
import test from 'ava'
import { precisions } from '../../../../src/compute/engine/engine.ts'
import { evaluationGraph } from '../../../../src/compute/engine/evaluation-graph.ts'
import type { Graph } from '../../../../src/compute/engine/graph.ts'
import { lower } from '../../../../src/compute/engine/onnx/lower.ts'
import { serialize } from '../../../../src/compute/engine/onnx/serialize.ts'
import { optimize } from '../../../../src/compute/engine/optimize.ts'
import { accumulationGraph, updateGraph } from '../../../../src/compute/engine/resident/step-graph.ts'
import { additionGraph, copyGraph } from '../../../../src/compute/engine/resident/transfer-graphs.ts'
import { updateExpression } from '../../../../src/compute/engine/resident/update-expressions.ts'
import { loadRuntime } from '../../../../src/compute/engine/runtime.ts'
import { cnn } from '../../../../src/compute/models/cnn.ts'
import { gpt } from '../../../../src/compute/models/gpt.ts'
import { mlp } from '../../../../src/compute/models/mlp.ts'
import type { Model, NamedTensors } from '../../../../src/compute/models/model.ts'
import { createOptimizer } from '../../../../src/compute/optim/registry.ts'
import { layoutParameters } from '../../../../src/core/model/layout.ts'
import { needs } from '../../../support/prerequisites.ts'
import { webgpuProblem } from '../../../support/software-vulkan.ts'

/** Operators for which the WebGPU provider of onnxruntime 1.30 has kernels, as far as graphs here use them. */
const kernels = new Set(
  `Add Cast Concat Conv Div Equal Exp Expand Gather Greater GreaterOrEqual Identity Less Log MatMul Max Mul Pad Reciprocal ReduceMax
  ReduceMean ReduceMin ReduceSum Relu Reshape ScatterND Sigmoid Slice Softmax Split Sqrt Sub Transpose Where`.split(
    /\s+/,
  ),
)

const dropping = (parameters: NamedTensors, batch: NamedTensors) =>
  mean(dropout(matMul(batch.inputs!, parameters.weight!), 0.5)) as Scalar

const models: Readonly<Record<string, Model>> = {
  gpt: gpt({ layers: 2, width: 16, heads: 2, context: 8, vocabulary: 32 }),
  mlp: mlp({ inputs: 64, hidden: [16], classes: 10 }),
  cnn: cnn({ shape: [8, 8, 1], channels: [4, 8], kernel: 3, hidden: [16], classes: 10 }),
  dropout: {
    parameters: [{ name: 'weight', shape: [4, 4], part: 'part-0', matrices: 1, initialize: values => values.fill(1) }],
    inputs: batchSize => [{ name: 'inputs', shape: [batchSize, 4], dtype: 'float32' }],
    tokens: batchSize => batchSize,
    loss: dropping,
    evaluate: (parameters, batch) => ({ loss: dropping(parameters, batch) }),
  },
}

/** Every graph that a replica of the model runs on a device. */
async function graphsOf(model: Model): Promise<Map<string, Graph>> {
  const layout = layoutParameters(model.parameters)
  const graphs = new Map([['evaluation', optimize(await evaluationGraph(model, layout, 4), { backend: 'webgpu' })]])
  for (const precision of precisions) {
    const init = { model, layout, batchSize: 4, microBatches: 2, continues: true, precision }
    const add = (name: string, graph: Graph) =>
      graphs.set(`${name}, ${precision}`, optimize(graph, { backend: 'webgpu', precision }))
    add('accumulation', await accumulationGraph(init))
    for (const kind of ['adamw', 'muon', 'sgd'] as const) {
      const optimizer = createOptimizer.settings.parse({ kind })
      add(kind, await updateGraph({ ...init, optimizer, gradientClip: 1 }, updateExpression(optimizer, layout)))
    }
  }
  return graphs
}

const shapes = [[3, 4], [5]]
const graphs = new Map([
  ['reading parameters', copyGraph(shapes)],
  ['adding a delta', additionGraph(shapes)],
])
for (const [name, model] of Object.entries(models)) {
  for (const [of, graph] of await graphsOf(model)) graphs.set(`${name}, ${of}`, graph)
}

const onWebgpu = needs(await webgpuProblem())

test('the WebGPU provider has a kernel for every node', t => {
  for (const [name, { nodes }] of graphs) {
    const operators = nodes.filter(({ op }) => op !== 'Input' && op !== 'Constant').map(node => lower(node).op)
    t.deepEqual(
      [...new Set(operators)].filter(operator => !kernels.has(operator)),
      [],
      name,
    )
  }
})

onWebgpu('the WebGPU provider places no node on the CPU', async t => {
  const runtime = await loadRuntime()
  for (const [name, graph] of graphs) {
    const session = runtime.InferenceSession.create(serialize(graph), {
      executionProviders: ['webgpu'],
      logSeverityLevel: 4,
      extra: { session: { disable_cpu_ep_fallback: '1' } },
    })
    await t.notThrowsAsync(session, name)
    await (await session).release()
  }
})
