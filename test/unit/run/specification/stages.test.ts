import test from 'ava'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { resolveDefaults } from '../../../../src/run/specification/resolve-defaults.ts'
import { canonicalSpecification } from '../../../../src/run/specification/run-id.ts'
import type { RunSpecification } from '../../../../src/run/specification/schema.ts'
import { stageSettings } from '../../../../src/run/specification/stage-settings.ts'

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

test('a new run in stages gets the 6-bit code and chooses its staleness, but float32 stays exact and a stored run as it was', t => {
  const begun = (text: string, stored: RunSpecification[] = []) =>
    resolveDefaults(parseSpecification(text), { start: { stored } })
  t.deepEqual(stageSettings(begun('stages: 2')), { format: 'int6', staleness: 'auto' })
  t.regex(canonicalSpecification(begun('stages: 2')), /"version":7/)
  t.deepEqual(stageSettings(begun('{stages: 2, activations: float32}')), { format: 'float32', staleness: 0 })
  t.is(begun('{stages: 2, activations: float32, staleness: 1}').staleness, 1)
  const former = (text: string) => stageSettings(begun(text, [parseSpecification(text)]))
  t.deepEqual(former('stages: 2'), { format: 'int8', staleness: 1 })
  t.deepEqual(former('{base: a.gguf, stages: 2}'), { format: 'float16', staleness: 0 })
  t.throws(() => parseSpecification('staleness: 1'), { message: /without `stages`/ })
  t.throws(() => parseSpecification('{stages: 2, staleness: 2}'), { message: /staleness/ })
})

test('the default batch of a base in stages is counted in tokens, as far as the data allows', t => {
  const batch = (text: string, tokens: number, examples: number, stored: RunSpecification[] = []) =>
    resolveDefaults(parseSpecification(text), { size: { tokens, epochSteps: examples / 4, stored } }).batch
  const staged = '{base: a.gguf, stages: 3}'
  t.deepEqual([batch(staged, 64, 10_000), batch(staged, 900, 10_000), batch(staged, 64, 400)], [30, 4, 12])
  t.is(batch('{base: a.gguf, stages: 3, batch: 4}', 64, 10_000), 4)
  t.is(batch('base: a.gguf', 64, 10_000), 4)
  t.is(batch(staged, 64, 10_000, [parseSpecification(staged)]), 4)
})
