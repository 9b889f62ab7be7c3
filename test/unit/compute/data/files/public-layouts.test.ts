import test from 'ava'
import { readExamples } from '../../../../../src/compute/data/examples/read-examples.ts'
import { findTextFiles } from '../../../../../src/compute/data/text-input.ts'
import { fileWith, jsonl } from '../../../../support/data-files.ts'

async function read(record: object) {
  const { files } = await findTextFiles({ paths: [fileWith('a.jsonl', jsonl([record]))], directory: '.' }, {})
  const [example] = await Array.fromAsync(readExamples(files[0]!, {}))
  return { turns: example!.turns.map(({ content, isTrained }) => [content, isTrained]), unread: example!.unread }
}

test('a column with the whole rendered example is left out, but a passage with the answer is asked about', async t => {
  const record = { instruction: 'Capital?', input: 'Norway', output: 'Oslo' }
  for (const name of ['prompt', 'formatted'])
    t.deepEqual(
      await read({ ...record, [name]: '### Task: Capital?\nNorway\n### Output: Oslo</s>' }),
      await read(record),
    )
  await t.throwsAsync(read({ ...record, passage: 'Capital? In Norway, Oslo has that role.' }), {
    message: /incomplete/,
  })
})

test("LLaMA-Factory's content parts are read with their weights", async t => {
  const messages = [0, 0, 0, 1].map((loss_weight, i) => ({
    role: i % 2 ? 'assistant' : 'user',
    content: [{ type: 'text', value: `m${i}` }],
    loss_weight,
  }))
  t.deepEqual(await read({ messages }), { turns: messages.map((_, i) => [`m${i}`, i === 3]), unread: [] })
})
