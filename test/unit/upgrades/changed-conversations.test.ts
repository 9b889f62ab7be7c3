import test from 'ava'
import { findTextFiles } from '../../../src/compute/data/text-input.ts'
import { byteTokenizer as tokenizer } from '../../../src/compute/data/tokenizers/byte-tokenizer.ts'
import { anyDiffers, encodedOtherwise } from '../../../src/run/migrations/changed-conversations.ts'
import { parseSpecification } from '../../../src/run/specification/parse.ts'
import { fileWith, jsonl } from '../../support/data-files.ts'
import { formatOf, OWN_CALLS, SWITCHED, templateWith } from '../../support/small-templates.ts'

const fileOf = (answers: readonly object[]): string => {
  const messages = answers.flatMap(each => [
    { role: 'user', content: 'q' },
    { role: 'assistant', content: 'A', ...each },
  ])
  return fileWith('a.jsonl', jsonl([{ messages }]))
}

test('only conversations that now give other tokens lead to a question', async t => {
  const [plain, thinks] = [{}, { reasoning_content: 'R' }]
  const calls = { tool_calls: [{ function: { name: 'f', arguments: {} } }] }
  for (const [jinja, answers, expected] of [
    [templateWith({}), [plain, thinks, calls], false],
    [templateWith({ opening: '<think>' }), [thinks], false],
    [SWITCHED, [plain], false],
    [OWN_CALLS, [plain, plain], false],
    [SWITCHED, [plain, plain], true],
    [SWITCHED, [thinks], true],
    [templateWith({ opening: '<think></think>' }), [plain], true],
    [templateWith({ question: '$u:{{ m.content }}', end: '' }), [plain], true],
    [OWN_CALLS, [calls], true],
  ] as const) {
    const { files } = await findTextFiles({ paths: [fileOf(answers)], directory: '.' }, {})
    t.is(await anyDiffers(files, { tokenizer, format: formatOf(jinja), settings: {} }), expected, jinja)
  }
})

test('an answer that only now is excluded leads to a question', async t => {
  const asks = async (loss: unknown) =>
    await encodedOtherwise(parseSpecification(''), { data: [fileOf([{ loss }, {}])] })
  t.deepEqual([await asks(0), await asks(false), await asks(1)], [true, false, false])
})
