import test from 'ava'
import * as fc from 'fast-check'
import { examplesIn } from '../../../../../src/compute/data/examples/example-batch.ts'
import type { OpenData } from '../../../../../src/compute/data/open-data.ts'
import type { Batch } from '../../../../../src/compute/engine/engine.ts'
import { fileWith, folderWith, jsonl, openFiles } from '../../../../support/data-files.ts'

/** Byte tokens, with the trained ones in upper case and a trained end token `.` as `!`. */
const marked = (batch: Batch) =>
  examplesIn(batch).map(({ tokens, trained }) =>
    tokens
      .map(token => String.fromCharCode(token))
      .map((text, i) => (trained[i] ? text.toUpperCase().replace('.', '!').replace('\n', '?') : text))
      .join(''),
  )
const trainedOn = ({ examples }: OpenData) =>
  marked(examples!.batch(Array.from({ length: examples!.count }, (_, i) => i))).sort()

const templated = (jinja: string) => ({ template: { jinja }, begins: [94], ends: [46] })
const format = templated(
  "{% for m in messages %}{{ m.role[0] + ':' + m.content + '.\n' }}{% endfor %}{% if add_generation_prompt %}a:{% endif %}",
)
const chat = (...texts: string[]) => ({
  messages: texts.map((content, i) => ({ role: i % 2 ? 'assistant' : 'user', content })),
})
const chats = (...records: unknown[]) => fileWith('chats.jsonl', jsonl(records))
const validationPaths = [chats(chat('v', 'w'))]
const numbered = (numbers: number[]) => chats(...numbers.map(n => chat(`${n}`, 'x')))

test("the loss counts each answer and its end token, after the template's generation prompt", async t => {
  const data = await openFiles(
    chats(chat('hi', 'yes', 'so', 'n.o', 'bye')),
    { system: 'be' },
    { format, validationPaths },
  )
  t.deepEqual(trainedOn(data), ['s:be.\nu:hi.\na:YES!\nu:so.\na:N!O!'])
  t.deepEqual(data.validation.flatMap(marked), ['s:be.\nu:v.\na:W!'])
})

test('without a template, the begin and end tokens are added', async t => {
  const data = await openFiles(
    chats(chat('hi', 'yes', 'so', 'no')),
    {},
    { format: { begins: [94], ends: [46] }, validationPaths },
  )
  t.deepEqual(trainedOn(data), ['^hiYES!\nsoNO!'])
})

test('an answer does not merge with the last token of its prompt', async t => {
  const { examples } = await openFiles(chats(chat('hell', 'o')), { tokenizer: { kind: 'gpt2' } }, { validationPaths })
  t.deepEqual(examplesIn(examples!.batch([0])), [{ tokens: [12_758, 78, 50_256], trained: [false, true, true] }])
})

test("a template's refusal names the line", async t => {
  const strict = templated(
    "{% if messages | length > 2 %}{{ raise_exception('one turn') }}{% endif %}{% for m in messages %}{{ m.content }}{% endfor %}",
  )
  await t.throwsAsync(openFiles(chats(chat('a', 'b'), chat('a', 'b', 'c', 'd')), {}, { format: strict }), {
    code: 'DATA_INVALID',
    message: /chats\.jsonl, line 2: .*one turn/,
  })
})

test('examples that are too long or have no answer are reported, also from the cache', async t => {
  const path = chats(chat('a', 'fits'), chat('a', 'beyond'), chat('b', 'c', 'd', 'e'), chat('a', ''), chat('', 'a'))
  for (const _ of [1, 2]) {
    const data = await openFiles(path, {}, { format, validationPaths, context: 11 })
    t.deepEqual(trainedOn(data), ['u:a.\na:FITS!', 'u:b.\na:C!'])
    t.regex(
      data.warnings!.join('\n'),
      /2 records without.*line 4.*\nSkipped 1 example.*line 2.*context=13.*\nDropped.*line 3.*context=18/,
    )
  }
  await t.throwsAsync(openFiles(path, {}, { format, context: 4 }), {
    code: 'CORPUS_TOO_SMALL',
    message: /Skipped 3 examples longer/,
  })
})

test('each example is in one partition or held out with all its copies, in any order of the file', async t => {
  const property = fc.asyncProperty(
    fc.array(fc.nat(20), { maxLength: 40, size: 'max' }),
    fc.nat(),
    async (copies, seed) => {
      const numbers = [...Array(21).keys(), ...copies]
      const [first, second] = await Promise.all(
        [numbers, numbers.toReversed()].map((order, index) =>
          openFiles(numbered(order), {}, { seed, partition: { index, count: 2 } }),
        ),
      )
      const [held, trained] = [first!.validation.flatMap(marked), [first!, second!].flatMap(trainedOn)]
      t.deepEqual([...held, ...trained].sort(), numbers.map(n => `${n}X`).sort())
      t.true(held.length >= 2 && !held.some(example => trained.includes(example)))
    },
  )
  await fc.assert(property, { seed: 4, numRuns: 25, endOnFailure: true })
})

test('examples of the validation file are not trained on', async t => {
  const data = await openFiles(numbered([1, 2, 3]), {}, { validationPaths: [numbered([2])] })
  t.deepEqual([trainedOn(data), data.warnings], [['1X', '3X'], ['Skipped 1 example that the validation data has too']])
})

test('an epoch has every example once, and a resumed peer continues it', async t => {
  const data = await openFiles(numbered([...Array(10).keys()]), {}, { validationPaths })
  const take = (steps: number, source = data.train) => Array.from({ length: steps }, () => marked(source.next())).flat()
  const [first, second] = [take(5), take(5), take(2)]
  t.notDeepEqual(first, second)
  t.deepEqual([first.sort(), second.sort()], [trainedOn(data), trainedOn(data)])
  const resumed = data.reordered(undefined)
  resumed.restore(data.train.save())
  t.deepEqual(take(6, resumed), take(6))
})

test("a dataset's README and metadata are skipped and named", async t => {
  const folder = folderWith({
    'README.md': '# Chats',
    'info.json': '{"rows": 1}',
    'train.jsonl': jsonl([chat('a', 'b')]),
  })
  const data = await openFiles(folder, {}, { validationPaths })
  t.deepEqual(trainedOn(data), ['aB'])
  t.regex(data.warnings!.join('\n'), /unknown fields.*info\.json\n.*documents beside examples.*README\.md/)
})

test('tool calls are trained and their results are not, in every spelling of a record', async t => {
  const [asked, answered] = chat('hi', 'ok').messages
  const [tool, call] = [{ name: 'f' }, { name: 'f', arguments: { x: 1 } }]
  const calling = (fields: object, role = 'tool') => [
    asked,
    { role: 'assistant', ...fields },
    { role, content: 'r' },
    answered,
  ]
  const shareGpt = { human: 'hi', function_call: JSON.stringify(call), observation: 'r', gpt: 'ok' }
  const records = [
    { tools: [{ type: 'function', function: tool }], messages: calling({ tool_calls: [{ function: call }] }) },
    {
      functions: [tool],
      messages: calling({ content: null, function_call: { name: 'f', arguments: '{"x":1}' } }, 'function'),
    },
    {
      tools: JSON.stringify([tool]),
      conversations: Object.entries(shareGpt).map(([from, value]) => ({ from, value })),
    },
  ]
  for (const record of records) {
    const [definitions, rest] = trainedOn(await openFiles(chats(record), {}, { format, validationPaths }))[0]!.split(
      '\n\nhi.\n',
    )
    t.regex(definitions!, /\{"type": "function", "function": \{"name": "f"\}\}/)
    t.is(
      rest,
      'a:<TOOL_CALL>?{"NAME": "F", "ARGUMENTS": {"X": 1}}?</TOOL_CALL>!\nu:<tool_response>\nr\n</tool_response>.\na:OK!',
    )
  }
  const broken = chats({ messages: calling({ tool_calls: [{ name: 'f', arguments: '{' }] }) })
  await t.throwsAsync(openFiles(broken, {}, { format, validationPaths }), {
    code: 'DATA_INVALID',
    message: /tool calls of message 2/,
  })
})
