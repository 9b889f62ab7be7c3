import test from 'ava'
import { baseSettings, requireSameBase } from '../../../../src/peer/external/base-settings.ts'
import { requireSameFunction } from '../../../../src/peer/external/match-function.ts'
import { withAdapterNames } from '../../../../src/peer/external/match-tensors.ts'
import { llama } from '../../../../src/pretrained/architectures/llama.ts'
import type { DescribedModel } from '../../../../src/pretrained/load-model.ts'

const sizes = { hidden_size: 8, intermediate_size: 8, num_attention_heads: 2, num_hidden_layers: 1 }
const config = { model_type: 'llama', ...sizes, max_position_embeddings: 128, rope_theta: 5e5 }

test("a loop's base must have the settings of a built-in run's, in any spelling", t => {
  const settings = llama.read({ path: '', values: config })
  const listed = JSON.parse(JSON.stringify(baseSettings({ settings }, true))).baseSettings
  const rope = { rope_type: 'default', rope_theta: 5e5 }
  const respelled = { model_type: 'llama', ...sizes, max_position_embeddings: 64, head_dim: 4, rope_parameters: rope }
  t.notThrows(() => requireSameBase(listed, respelled))
  for (const [change, message] of [
    [{ rope_theta: 1e4 }, /rotaryBase" is 10000 here and 500000 in the run/],
    [{ rope_scaling: { rope_type: 'linear', factor: 2 } }, /rotaryScaling" is .* here and null in the run/],
    [{ rope_scaling: { rope_type: 'unknown' } }, /is of another base: .*rope/],
    [{ hidden_act: 'relu' }, /hidden_act relu/],
  ] as const)
    t.throws(() => requireSameBase(listed, { ...config, ...change }), { code: 'MODEL_MISMATCH', message })
})

test('so must it for an architecture that only transformers knows', t => {
  const outlined = { model: { config: { ...config, sliding_window: 9 } } } as unknown as DescribedModel['outlined']
  const run = { tensors: [], ...baseSettings({ settings: {}, outlined }, true) }
  const loop = (theta: number) =>
    withAdapterNames({
      tensors: [],
      settings: {
        'base_model.model.config.rope_parameters.rope_theta': theta,
        'base_model.model.config.sliding_window': null,
      },
    })
  t.notThrows(() => requireSameFunction(run, loop(5e5)))
  t.throws(() => requireSameFunction(run, loop(1e4)), { message: /rope_theta is 10000 here and 500000 in the run/ })
})
