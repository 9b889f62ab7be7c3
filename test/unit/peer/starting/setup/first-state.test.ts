import test from 'ava'
import { createModel } from '../../../../../src/compute/models/registry.ts'
import { cutSlices } from '../../../../../src/compute/models/slices.ts'
import type { Trainer, TrainerState } from '../../../../../src/compute/trainer/trainer.ts'
import { layoutSplitShard } from '../../../../../src/core/model/shard-layout.ts'
import { sharedFloats } from '../../../../../src/core/vectors/parameters.ts'
import { fittedState } from '../../../../../src/peer/starting/setup/first-state.ts'

test('a peer that takes over another slice does not begin with the values of its former one', async t => {
  const settings = { kind: 'gpt', layers: 1, width: 16, heads: 2, context: 16 } as const
  const model = await createModel(settings)({ data: { kind: 'text', vocabulary: 48 }, seed: 0, file: '' })
  const layout = layoutSplitShard(cutSlices(model, 2)[1]!.parameters, 'slice-1', 1)
  const stateWith = (value: number): TrainerState => ({
    parameters: sharedFloats(layout.length).fill(value),
    optimizer: {},
    step: 500 * value,
    optimizerAge: 0,
    batches: [0, 0, 0, 0],
  })
  const trainer = { layout, save: async () => stateWith(0) } as unknown as Trainer
  const valuesFrom = async (host: string) => {
    const { parameters, step } = await fittedState({ ...stateWith(1), tensors: layout.tensors, hosts: [host] }, trainer)
    t.is(step, 500)
    return [...new Set(layout.tensors.map(({ offset }) => parameters[offset]))]
  }
  t.deepEqual(await valuesFrom('slice-0'), [0])
  t.deepEqual(await valuesFrom('slice-1'), [1])
})
