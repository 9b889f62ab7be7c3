import test from 'ava'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'

test('an adapter needs to name nothing but its base', t => {
  const { model, base, data, optimizer, averaging } = parseSpecification('base: small.gguf\nadapter: {rank: 4}')
  t.deepEqual(model, { kind: 'adapter', rank: 4, alpha: 16, targets: [], context: 0 })
  t.is(base?.file, 'small.gguf')
  t.like(data, { kind: 'text', tokenizer: { kind: 'file', file: 'small.gguf' } })
  t.is(optimizer.learningRate, 0.001)
  t.like(averaging, { algorithm: 'pairwise', timeout: 120, codec: 'int8' })
  t.notThrows(() => parseSpecification('base: a.gguf\nadapter: {}\naveraging: {algorithm: none}'))
  t.deepEqual(parseSpecification('base: small.gguf\nmodel: {kind: adapter, rank: 4}').model, model)
  const overrides = [{ key: 'adapter.context', value: '32', from: '--set adapter.context=32' }]
  const changed = parseSpecification('base: small.gguf\nadapter: {rank: 4}', { overrides })
  t.like(changed.model, { rank: 4, context: 32 })
  t.deepEqual(changed.data, data)
})

const refused = {
  'base: a.gguf\nadapter: {virtualTokens: 8, rank: 4}': /`adapter\.rank` to be left out, as prompt tuning .*, got 4$/,
  'base: a.gguf\nadapter: {initText: Classify}': /`adapter\.initText` to be left out without `virtualTokens`/,
  'adapter: {rank: 4}': /^run\.yaml:1:1: Expected `base` to be the pretrained model to fine-tune, got nothing$/,
  'base: a.gguf\nmodel: {kind: gpt}':
    /^run\.yaml:1:7: Expected `base` to be left out, as only an `adapter` has one, got a mapping$/,
  'base: a.gguf\nadapter: {rank: 0}': /^run\.yaml:2:17: Expected `adapter\.rank` to be an integer >= 1 .*, got 0$/,
  'base: a.gguf\nadapter: 8': /^run\.yaml:2:10: Expected `adapter` to be .*, got 8$/,
  'base: a.gguf\nadapter: {rnk: 4}': /^run\.yaml:2:11: Unknown key `adapter\.rnk`, .* did you mean `adapter\.rank`\?/,
  'base: a.gguf\nadapter: {rank: 4}\nmodel: {layers: 3}':
    /^run\.yaml:3:9: Unknown key `model\.layers`, with the value 3: only kind gpt or llama has it, not adapter\./,
  'base: a.gguf\nadapter: {rank: 4}\nslices: 2': /^run\.yaml:3:9: Expected `slices` to be left out/,
}

for (const [text, message] of Object.entries(refused)) {
  test(`${JSON.stringify(text)} is refused`, t => {
    t.throws(() => parseSpecification(text), { message })
  })
}
