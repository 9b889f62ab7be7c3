import test from 'ava'
import { storedBlocks, streamWidth } from '../../../../src/compute/models/stored-blocks.ts'

const outline = {
  vocabulary: 50,
  layers: [0, 1].map(i => ({ name: `model.language_model.layers.${i}.q`, block: `layers.${i}`, shape: [8, 8] })),
}

const tensors = {
  'language_model.model.embed_tokens.weight': { shape: [50, 8] },
  'language_model.model.layers.0.q.weight': { shape: [8, 8] },
  'language_model.model.layers.1.q.weight': { shape: [8, 8] },
  'language_model.model.layers.1.experts.0.weight': { shape: [8, 4] },
  'language_model.model.layers.2.q.weight': { shape: [8, 8] },
  'tower.layers.0.q.weight': { shape: [64, 64] },
}

test('blocks are found under other names, beside a larger tower and a block that the model does not use', t => {
  const [table, first, second, expert, unused, tower] = Object.keys(tensors)
  t.deepEqual(storedBlocks(outline, { config: {}, tensors }), {
    blocks: [[first], [second, expert]],
    ends: [table, unused, tower],
  })
})

test("the width between blocks is the text model's hidden size, or else that of the embedding", t => {
  const configs = [{ hidden_size: 64, text_config: { hidden_size: 16 } }, { hidden_size: 16, hc_mult: 4 }, {}]
  t.deepEqual(
    configs.map(config => streamWidth(outline, { config, tensors })),
    [16, 64, 8],
  )
})
