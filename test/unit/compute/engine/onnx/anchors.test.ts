import { mkdtempDisposable, readdir, readFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'ava'
import { GraphBuilder } from '../../../../../src/compute/engine/builder.ts'
import type { Graph } from '../../../../../src/compute/engine/graph.ts'
import { anchoredValues, serialize } from '../../../../../src/compute/engine/onnx/serialize.ts'
import { loadRuntime } from '../../../../../src/compute/engine/runtime.ts'

/** Like a step: `Cos` is saved for the end, and `Sin` and `Abs` are results that branch off on the way. */
function step(length: number): Graph {
  const build = new GraphBuilder()
  const x = build.input('x', { shape: [length], dtype: 'float32' })
  const saved = build.add('Cos', [x])
  const first = build.add('Exp', [build.add('Neg', [x])])
  const sine = build.add('Sin', [first])
  const second = build.add('Tanh', [first])
  const size = build.add('Abs', [second])
  const end = build.add('Mul', [build.add('Sqrt', [second]), saved])
  return build.finish(new Map(Object.entries({ sine, size, end })))
}

/** The operators in the order in which onnxruntime ran them, by its profile. */
async function orderOf(model: Uint8Array, length: number): Promise<string[]> {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'anchors-'))
  const { InferenceSession, Tensor } = await loadRuntime()
  const profileFilePrefix = join(directory.path, 'profile')
  const session = await InferenceSession.create(model, { enableProfiling: true, profileFilePrefix })
  await session.run({ x: new Tensor(new Float32Array(length), [length]) })
  session.endProfiling()
  await session.release()
  const [file] = await readdir(directory.path)
  const events: { args?: { op_name?: string } }[] = JSON.parse(await readFile(join(directory.path, file!), 'utf8'))
  return events.flatMap(({ args }) => args?.op_name ?? []).filter(op => op !== 'Size')
}

test('onnxruntime keeps the order of a graph with anchors, and not without', async t => {
  const length = 20_000
  const graph = step(length)
  const expected = graph.nodes.slice(1).map(({ op }) => op)
  t.deepEqual(await orderOf(serialize(graph, { ordered: true }), length), expected)
  t.notDeepEqual(await orderOf(serialize(graph), length), expected, 'anchors may no longer be needed')
})

test('of small values, only results get an anchor', t => {
  const anchored = (length: number) => anchoredValues(step(length)).map(({ node }) => node.op)
  t.deepEqual(anchored(20_000), ['Cos', 'Sin', 'Abs', 'Mul'])
  t.deepEqual(anchored(20), ['Sin', 'Abs', 'Mul'])
})
