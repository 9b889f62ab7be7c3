import * as tf from '@tensorflow/tfjs-core'
import '@tensorflow/tfjs-backend-cpu'
import test from 'ava'
import { type LlamaInit, llama } from '../../../../src/compute/models/llama.ts'
import { cutSlices } from '../../../../src/compute/models/slices.ts'
import { cutStages } from '../../../../src/compute/models/stages.ts'
import { random } from '../../../../src/core/math/random.ts'
import { layoutParameters } from '../../../../src/core/model/layout.ts'

const init: LlamaInit = {
  layers: 2,
  width: 16,
  heads: 4,
  keyValueHeads: 2,
  inner: 20,
  context: 5,
  rotaryBase: 100,
  epsilon: 1e-5,
  tied: false,
  vocabulary: 7,
}

test("parameters have the names and shapes of Hugging Face's LlamaForCausalLM, in the parts embedding, blocks and head", t => {
  const { parameters } = llama({ ...init, layers: 1 })
  const layer = 'model.layers.0'
  t.deepEqual(
    parameters.map(({ name, shape, part, matrices }) => [name, shape, part, matrices]),
    [
      ['model.embed_tokens.weight', [7, 16], 'embedding', undefined],
      [`${layer}.input_layernorm.weight`, [16], 'blocks-0', undefined],
      [`${layer}.self_attn.q_proj.weight`, [16, 16], 'blocks-0', 1],
      [`${layer}.self_attn.k_proj.weight`, [8, 16], 'blocks-0', 1],
      [`${layer}.self_attn.v_proj.weight`, [8, 16], 'blocks-0', 1],
      [`${layer}.self_attn.o_proj.weight`, [16, 16], 'blocks-0', 1],
      [`${layer}.post_attention_layernorm.weight`, [16], 'blocks-0', undefined],
      [`${layer}.mlp.gate_proj.weight`, [20, 16], 'blocks-0', 1],
      [`${layer}.mlp.up_proj.weight`, [20, 16], 'blocks-0', 1],
      [`${layer}.mlp.down_proj.weight`, [16, 20], 'blocks-0', 1],
      ['model.norm.weight', [16], 'head', undefined],
      ['lm_head.weight', [7, 16], 'head', undefined],
    ],
  )
  const tied = llama({ ...init, layers: 1, tied: true }).parameters
  t.deepEqual(
    tied.map(({ name }) => name),
    parameters.map(({ name }) => name).slice(0, -1),
  )
})

test.serial('logits match a reference network with plain loops, also for a prefix', t => {
  const model = llama(init)
  const r = random('loops')
  const values = Object.fromEntries(
    model.parameters.map(({ name, shape }) => [
      name,
      Float32Array.from({ length: tf.util.sizeFromShape([...shape]) }, () => 0.5 * r.normal()),
    ]),
  )
  const p = Object.fromEntries(model.parameters.map(({ name, shape }) => [name, tf.tensor(values[name]!, [...shape])]))
  for (const tokens of [
    [3, 1, 4, 1, 6],
    [3, 1, 4],
  ]) {
    const logits = model.logits(p, tf.tensor2d([tokens], undefined, 'int32')).dataSync()
    const expected = plainLogits(tokens, values).flat()
    const scale = Math.max(...expected.map(Math.abs))
    for (const [i, value] of expected.entries()) t.true(Math.abs(logits[i]! - value) < 1e-5 * scale, `logit ${i}`)
  }
})

/** Llama for one sequence, in double precision. */
function plainLogits(tokens: number[], p: Record<string, Float32Array>): number[][] {
  const { layers, width, heads, keyValueHeads, rotaryBase } = init
  const size = width / heads
  const dense = (x: number[], name: string) => {
    const weight = p[`${name}.weight`]!
    return Array.from({ length: weight.length / x.length }, (_, o) =>
      x.reduce((sum, value, i) => sum + value * weight[o * x.length + i]!, 0),
    )
  }
  const norm = (x: number[], name: string) => {
    const square = x.reduce((sum, value) => sum + value ** 2, 0) / width
    return x.map((value, i) => (value / Math.sqrt(square + init.epsilon)) * p[`${name}.weight`]![i]!)
  }
  /** One head of a position. */
  const part = (x: number[], head: number) => x.slice(head * size, (head + 1) * size)
  const turned = (x: number[], time: number) =>
    x.map((value, i) => {
      const angle = time * rotaryBase ** ((-2 * (i % (size / 2))) / size)
      const other = i < size / 2 ? -x[i + size / 2]! : x[i - size / 2]!
      return value * Math.cos(angle) + other * Math.sin(angle)
    })
  const plus = (a: number[], b: number[]) => a.map((value, i) => value + b[i]!)
  let x = tokens.map(token => [...p['model.embed_tokens.weight']!.subarray(token * width, (token + 1) * width)])
  for (let layer = 0; layer < layers; layer++) {
    const name = `model.layers.${layer}`
    const normed = x.map(row => norm(row, `${name}.input_layernorm`))
    const [q, k, v] = ['q', 'k', 'v'].map(letter => normed.map(row => dense(row, `${name}.self_attn.${letter}_proj`)))
    const attended = x.map((_, time) =>
      Array.from({ length: heads }, (_, head) => {
        const shared = Math.floor(head / (heads / keyValueHeads))
        const query = turned(part(q![time]!, head), time)
        const scores = k!.slice(0, time + 1).map((row, past) => {
          const key = turned(part(row, shared), past)
          return Math.exp(query.reduce((sum, value, i) => sum + value * key[i]!, 0) / Math.sqrt(size))
        })
        const total = scores.reduce((a, b) => a + b)
        return Array.from({ length: size }, (_, i) =>
          scores.reduce((sum, score, past) => sum + (score / total) * part(v![past]!, shared)[i]!, 0),
        )
      }).flat(),
    )
    x = x.map((row, time) => plus(row, dense(attended[time]!, `${name}.self_attn.o_proj`)))
    x = x.map(row => {
      const rows = norm(row, `${name}.post_attention_layernorm`)
      const units = dense(rows, `${name}.mlp.up_proj`)
      const gated = dense(rows, `${name}.mlp.gate_proj`).map((gate, i) => (units[i]! * gate) / (1 + Math.exp(-gate)))
      return plus(row, dense(gated, `${name}.mlp.down_proj`))
    })
  }
  return x.map(row => dense(norm(row, 'model.norm'), 'lm_head'))
}

test('with the default settings it is as large as a gpt', t => {
  const sizes = { layers: 4, width: 128, heads: 4, keyValueHeads: 2, inner: 384, context: 64, vocabulary: 256 }
  const { parameters } = llama({ ...init, ...sizes, tied: true })
  t.is(layoutParameters(parameters).length, 820_352)
})

test('the first of two stages has the head, whose own weights count as work', t => {
  const stages = (vocabulary: number) =>
    cutStages(llama({ ...init, layers: 8, vocabulary }), 2).map(({ row }) => row.length)
  t.deepEqual(stages(7), [5, 4])
  t.deepEqual(stages(700), [2, 7])
})

test('slices have some of the keys and values, with the queries that they serve', t => {
  const [first, second] = cutSlices(llama({ ...init, layers: 1 }), 2).map(
    ({ parameters }) => new Map(parameters.map(({ name, shape }) => [name.replace('model.layers.0.', ''), shape])),
  )
  for (const [name, shape] of [
    ['self_attn.q_proj.weight', [8, 16]],
    ['self_attn.k_proj.weight', [4, 16]],
    ['self_attn.o_proj.weight', [16, 8]],
    ['mlp.gate_proj.weight', [10, 16]],
    ['mlp.down_proj.weight', [16, 10]],
  ] as const) {
    t.deepEqual([first!.get(name), second!.get(name)], [shape, shape], name)
  }
  t.false(second!.has('lm_head.weight'))
})
