import test from 'ava'
import { parseCanonical } from '../../../../src/run/specification/canonical.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { canonicalSpecification } from '../../../../src/run/specification/run-id.ts'

const flag = (key: string, value: string) => ({ key, value, from: `--${key} ${value}` })
const fineTuning = { model: { kind: 'adapter', context: 0 }, data: { partitions: 1 }, batch: 4, epochs: 'auto' }

test("a base implies LoRA on all of each peer's files, also beside settings of the adapter", t => {
  t.like(parseSpecification('base: a.gguf'), fineTuning)
  t.like(parseSpecification('{base: owner/name, adapter: {rank: 4}}'), fineTuning)
  t.like(parseSpecification('{base: a.gguf, adapter: {}}', { data: ['a.jsonl'] }), {
    ...fineTuning,
    data: { paths: ['a.jsonl'] },
  })
  t.like(parseSpecification('', { overrides: [flag('base', 'a.gguf'), flag('adapter.rank', '4')] }), {
    ...fineTuning,
    model: { rank: 4, context: 0 },
  })
})

test('a run has one length, and peers get it in steps', t => {
  t.like(parseSpecification('base: a', { overrides: [flag('steps', '7')] }), { steps: 7, epochs: undefined })
  t.like(parseSpecification('steps: 7', { overrides: [flag('epochs', '2')] }), { steps: undefined, epochs: 2 })
  t.throws(() => parseSpecification('{steps: 7, epochs: 2}'), { message: /one length/ })
  t.throws(() => parseCanonical(canonicalSpecification(parseSpecification('epochs: 2'))), {
    message: /number of steps/,
  })
})
