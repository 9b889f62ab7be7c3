import test from 'ava'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { resolveDefaults } from '../../../../src/run/specification/resolve-defaults.ts'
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
  for (const algorithm of ['all-reduce', 'diloco']) {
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

test('a run in stages gets the 6-bit code and chooses its staleness, but float32 stays exact', t => {
  const begun = (text: string) => resolveDefaults(parseSpecification(text), { start: {} })
  t.like(begun('stages: 2'), { activations: 'int6', staleness: 'auto' })
  t.deepEqual(stageSettings(begun('{stages: 2, activations: float32}')), { format: 'float32', staleness: 0 })
  t.is(begun('{stages: 2, activations: float32, staleness: 1}').staleness, 1)
  t.throws(() => parseSpecification('staleness: 1'), { message: /without `stages`/ })
  t.throws(() => parseSpecification('{stages: 2, staleness: 2}'), { message: /staleness/ })
})

/** Settles a run for so many examples of 64 tokens, as `settleRun` does. */
function settled(text: string, examples: number, { tokens = 64 } = {}) {
  const written = resolveDefaults(parseSpecification(text), { data: { hasSites: true } })
  const { epochs = 'auto', ...run } = written
  const sized = resolveDefaults(run, { size: { tokens, epochs, epochSteps: examples / run.batch } })
  return resolveDefaults(sized, { count: { epochs, epochSteps: examples / sized.batch } })
}

const recipe = ({ batch, steps, optimizer }: RunSpecification) => [batch, steps, optimizer.learningRate]

test('stages leave batch, length and rate of a short fine-tuning as they are', t => {
  for (const [length, examples] of [
    ['epochs: 1', 1500],
    ['epochs: auto', 200],
  ] as const) {
    const [staged, unsplit] = ['stages: 3,', ''].map(form => settled(`{base: a.gguf, ${form} ${length}}`, examples))
    t.deepEqual(recipe(staged!), recipe(unsplit!))
  }
})

test('with much data the batch grows, the rate follows, and the run sees the examples of the unsplit one', t => {
  const staged = (more: string, examples: number, tokens = 64) =>
    settled(`{base: a.gguf, stages: 3, ${more}}`, examples, { tokens })
  t.deepEqual(recipe(staged('epochs: 1', 6400)), [16, 400, 0.002])
  t.deepEqual(recipe(staged('epochs: 1', 60_000)), [30, 2000, 0.0027])
  t.deepEqual(recipe(staged('epochs: 1', 60_000, 900)), [4, 15_000, 0.001])
  t.deepEqual(recipe(staged('', 1600)), [12, 400, 0.0017])
  t.deepEqual(recipe(settled('base: a.gguf', 60_000)), [4, 2000, 0.001])
  t.deepEqual(recipe(staged('', 60_000)), [20, 400, 0.0022])
  t.deepEqual([staged('', 1600).sites?.epochs, staged('', 60_000).sites?.epochs], ['auto', undefined])
  t.deepEqual(recipe(staged('batch: 16', 60_000)), [16, 2000, 0.001])
  t.deepEqual(recipe(staged('optimizer: {learningRate: 0.0003}', 60_000)), [4, 2000, 0.0003])
})
