import test from 'ava'
import { describeLlama } from '../../../../src/compute/models/describe-llama.ts'
import { planWriting, type WritingPlanInit } from '../../../../src/experiment/plan/plan-writing.ts'

const GB = 1e9

/** Of a Llama with 7 billion parameters. */
const network = describeLlama(
  {
    ...{ kind: 'llama', layers: 32, width: 4096, heads: 32, keyValueHeads: 32, inner: 11_008, context: 4096 },
    ...{ rotaryBase: 10_000, epsilon: 1e-5, tied: false },
  },
  32_000,
)

function planned(memory: number, changes: Partial<WritingPlanInit> = {}) {
  const peers = [
    { speed: 1, memory },
    { speed: 0.5, memory },
  ] as const
  const links = { bandwidth: 100, latency: 10 }
  const plan = planWriting({ network, weights: 'int8', times: { block: 10, ends: 5 }, peers, links, ...changes })
  const [whole, split] = plan.forms
  return { ...plan, whole: whole!, split: split! }
}

test('a model that fits one peer is not split', t => {
  const { chosen, whole, split } = planned(16 * GB)
  t.is(chosen, 'whole')
  t.is(whole.msPerToken, 32 * 10 + 5)
  t.is(split.form, 'layers: 16-31')
  t.true(whole.memory[0]! > 7 * GB && whole.memory[0]! < 11 * GB, `${whole.memory}`)
})

test('as few layers are lent as a peer lacks memory for, and the plan says what that costs', t => {
  const { chosen, whole, split } = planned(8 * GB)
  t.false(whole.fits)
  t.is(chosen, split.form)
  const lent = 32 - Number(/^layers: (\d+)-31$/.exec(split.form)![1])
  t.true(split.memory[0]! <= 8 * GB && split.memory[0]! > 7.7 * GB, `${split.memory}`)
  const bytes = 2 * 4 * 4096
  t.true(split.bytesPerToken >= bytes && split.bytesPerToken < 1.01 * bytes)
  const computing = (32 - lent) * 10 + 5 + lent * 20
  t.true(Math.abs(split.msPerToken - computing - 20 - bytes / 12_500) < 0.1, `${split.msPerToken}`)
})

test('where two peers lack the memory, the plan says how much they need at least', t => {
  const { chosen, split } = planned(2 * GB)
  t.is(chosen, null)
  t.not(planned(Math.max(...split.memory)).chosen, null)
  t.is(planned(0.99 * Math.max(...split.memory)).chosen, null)
})
