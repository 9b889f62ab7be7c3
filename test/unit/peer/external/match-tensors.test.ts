import test from 'ava'
import { layoutEvenly } from '../../../../src/core/model/layout.ts'
import { matchTensors, requireSameConstants, withAdapterNames } from '../../../../src/peer/external/match-tensors.ts'

const a = { name: 'a', shape: [2, 3] }
const b = { name: 'b', shape: [4] }
const c = { name: 'c', shape: [] }
const run = layoutEvenly(
  [a, b, c].map(tensor => ({ ...tensor, part: 'model' })),
  2,
)

test('tensors in another order are found by name', t => {
  t.deepEqual(matchTensors(run, { tensors: [b, c, a] }), [
    { offset: 0, own: 5, length: 6 },
    { offset: 6, own: 0, length: 5 },
  ])
})

for (const [tensors, message] of [
  [[{ ...a, shape: [3, 2] }, b], /a has shape \[3, 2\] here and \[2, 3\] in the run/],
  [[a, c], /b \[4\] is trained in the run, but missing/],
  [[a, b, c, { ...c, name: 'd' }], /d is trained here, but not in the run/],
] as const) {
  test(`the first difference is named: ${message.source}`, t => {
    t.throws(() => matchTensors(run, { tensors }), { code: 'MODEL_MISMATCH', message })
  })
}

test('constants may differ by rounding to bfloat16, but no more', t => {
  const scaledBy = (scaling: number) => ({ tensors: [], constants: { scaling: [scaling] } })
  t.notThrows(() => requireSameConstants(scaledBy(2), scaledBy(2.008)))
  t.throws(() => requireSameConstants(scaledBy(2), scaledBy(4)), { message: /scaling is 4 here and 2 in the run/ })
})

test("PEFT's wrapper and adapter name are dropped", t => {
  const name = 'base_model.model.transformer.h.0.attn.c_attn.lora_A.default.weight'
  t.is(withAdapterNames({ tensors: [{ name, shape: [] }] }).tensors[0]!.name, 'h.0.attn.c_attn.lora_A.weight')
})
