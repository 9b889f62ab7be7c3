import test from 'ava'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'

test('a model can be cut into at most as many stages as it has parts for them', t => {
  t.is(parseSpecification('stages: 3').stages, 3)
  t.false('stages' in parseSpecification(''))
  t.throws(() => parseSpecification('stages: 1'), { message: /`stages` to be an integer >= 2 and <= 64, got 1/ })
  t.throws(() => parseSpecification('{stages: 6, model: {layers: 4}}'), { message: /`stages` to be at most 5/ })
  t.throws(() => parseSpecification('{stages: 2, model: {experts: 2}}'), { message: /`stages` to be left out/ })
})

test('an algorithm that needs all peers to have the whole model is refused with stages', t => {
  for (const algorithm of ['all-reduce', 'local-sgd']) {
    t.throws(() => parseSpecification(`{stages: 2, averaging: {algorithm: ${algorithm}}}`), {
      message: /`averaging.algorithm` to be one that averages each of the stages among its own hosts: pairwise, /,
    })
  }
})

test('the layers of a model can be cut into at most as many slices as it has heads', t => {
  t.is(parseSpecification('slices: 4').slices, 4)
  t.throws(() => parseSpecification('{slices: 3, model: {heads: 2}}'), { message: /`slices` to be at most 2/ })
  t.throws(() => parseSpecification('{slices: 3, model: {kind: llama}}'), { message: /at most 2, .* model.keyValueH/ })
  t.throws(() => parseSpecification('{slices: 2, model: {layers: 2, pruned: {heads: [4, 1], inner: [512, 32]}}}'), {
    message: /`slices` to be at most 1, as model.pruned.heads says/,
  })
  t.throws(() => parseSpecification('{slices: 2, stages: 2}'), { message: /`slices` to be left out where `stages`/ })
  t.throws(() => parseSpecification('{slices: 2, model: {experts: 2}}'), {
    message: /`slices` to be left out, as only/,
  })
})
