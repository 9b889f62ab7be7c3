import { basename, join } from 'node:path'
import test from 'ava'
import { parse } from 'yaml'
import { withNumbers } from '../../../../../src/compute/data/chat/written-numbers.ts'
import { decodedCorpus } from '../../../../../src/compute/data/documents/decoded-corpus.ts'
import { readDocuments } from '../../../../../src/compute/data/documents/read-documents.ts'
import { readExamples } from '../../../../../src/compute/data/examples/read-examples.ts'
import type { ReadSettings } from '../../../../../src/compute/data/files/data-file.ts'
import { extractionAdvice } from '../../../../../src/compute/data/files/nested-lists.ts'
import { fieldSettings } from '../../../../../src/compute/data/files/record-schema.ts'
import { tooLongJson } from '../../../../../src/compute/data/files/too-long-json.ts'
import { findTextFiles, findTrainingFiles } from '../../../../../src/compute/data/text-input.ts'
import { longestContextOf } from '../../../../../src/compute/trainer/open-run.ts'
import { parseSpecification } from '../../../../../src/run/specification/parse.ts'
import { fileWith, folderWith, inputs, jsonl, openFiles } from '../../../../support/data-files.ts'

interface Read {
  /** Turns are joined by |, and trained ones have a star. */
  rows: string[]
  unread: string[]
}

async function read(path: string, given: ReadSettings = {}): Promise<Read> {
  const settings = { trainLabels: true, ...given }
  const { files, content } = await findTextFiles({ paths: [path], directory: inputs }, settings)
  const [rows, unread] = [[] as string[], new Set<string>()]
  for (const file of files) {
    for await (const each of content === 'examples' ? readExamples(file, settings) : readDocuments(file, settings)) {
      for (const name of each.unread) unread.add(name)
      const texts =
        'turns' in each
          ? each.turns.map(
              ({ content, isTrained, tool_calls = [] }) =>
                `${isTrained ? '*' : ''}${content}${tool_calls.map(call => `<${call.function.name}${JSON.stringify(call.function.arguments)}>`).join('')}`,
            )
          : await Array.fromAsync(each.pieces ?? [])
      rows.push(withNumbers(texts.join('|')))
    }
  }
  return { rows, unread: [...unread] }
}

function settingOf(flag: string): ReadSettings {
  const [, key, value] = /^data\.fields\.?(\w*)=(.*)/.exec(flag)!
  return { fields: fieldSettings.parse(key ? { [key]: parse(value!) } : parse(value!)) }
}

/** The first row with each setting that the question names. */
async function answersTo(path: string): Promise<string[]> {
  const message = await read(path).then(
    () => '',
    (error: Error) => error.message,
  )
  const settings = Array.from(message.matchAll(/--set (?:'(.*?)'|([^\s;]+))/g), ([, quoted, plain]) =>
    settingOf(quoted ?? plain!),
  )
  return await Promise.all(settings.map(async each => (await read(path, each)).rows[0]!))
}

const lines = (...records: unknown[]): string => fileWith('a.jsonl', jsonl(records))
const table = (...rows: string[]): string => fileWith('a.csv', rows.join('\n'))
const chat = (question: string, answer: string): object[] => [
  { role: 'user', content: question },
  { role: 'assistant', content: answer },
]
const folder = (names: string): string =>
  folderWith(Object.fromEntries(names.split(' ').map(name => [name, name.endsWith('.jsonl') ? '{"text": "a"}' : 'a'])))

async function trained(path: string, settings: ReadSettings = {}): Promise<string> {
  const { files } = await findTextFiles({ paths: [path], directory: inputs }, settings)
  return files.map(file => basename(file.path)).join(' ')
}

for (const [train, held] of [
  ['train_cleaned.jsonl', 'test_final.jsonl'],
  ['reviews_train.jsonl', 'tickets_dev.jsonl'],
  ['tickets.jsonl', 'test_final.jsonl'],
  ['data.jsonl', 'support_test.jsonl'],
  ['lab_train.jsonl', 'blood_test.jsonl'],
  ['train.jsonl', 'mytest.jsonl'],
  ['train_v2.jsonl', 'qaEval.jsonl'],
  ['train_cleaned.txt', 'test_final.txt'],
  ['notes.txt', 'test.txt'],
] as const) {
  test(`${held} beside ${train} is not trained on without a question`, async t => {
    const path = folder(`${train} ${held}`)
    await t.throwsAsync(trained(path), { code: 'DATA_INVALID', message: /split=names;.*split=none$/ })
    t.is(await trained(path, { fields: { split: 'names' } }), train)
    t.is(await trained(path, { fields: { split: 'none' } }), [train, held].toSorted().join(' '))
  })
}

test('a folder of only test examples gets a question, and topics and source code get none', async t => {
  for (const names of ['test.jsonl', 'test_a.jsonl val_b.jsonl']) {
    const path = folderWith(Object.fromEntries(names.split(' ').map(name => [name, '{"input": "q", "output": "a"}'])))
    await t.throwsAsync(trained(path), { message: /no training split.*split=none$/ })
    t.is(await trained(path, { fields: { split: 'none' } }), names)
    t.regex((await findTextFiles({ paths: [folder(names)], directory: '.' }, {})).warnings.join(), /^Used for training/)
  }
  const held = await findTextFiles(
    { paths: [folder('val_a.jsonl val_b.jsonl')], directory: '.', purpose: 'validation' },
    {},
  )
  t.is(held.files.length, 2)
  for (const names of ['blood_test.jsonl', 'latest.jsonl train.jsonl', 'a.py test.txt', 'a.txt the_test_of_time.txt'])
    t.is(await trained(folder(names)), names)
})

test('a test file that a shell listed beside others gets a question', async t => {
  const example = '{"input": "q", "output": "a"}'
  const directory = folderWith({ 'test.jsonl': example, 'train.jsonl': example, 'blood_test.jsonl': example })
  const count = async (names: string, settings: ReadSettings = {}) =>
    (await findTextFiles({ paths: names.split(' '), directory }, settings)).files.length
  await t.throwsAsync(count('test.jsonl train.jsonl'), { message: /test\.jsonl.*leave it out.*split=none$/ })
  t.is(await count('test.jsonl train.jsonl', { fields: { split: 'none' } }), 2)
  t.is(await count('blood_test.jsonl train.jsonl'), 2)
  t.is(await count('test.jsonl'), 1)
})

const toTrain = async (paths: string[], settings: ReadSettings = {}) =>
  (await findTrainingFiles({ paths, directory: inputs }, settings)).files.length

for (const name of ['test.jsonl', 'support_test.jsonl', 'validation.jsonl', 'test.txt', 'wiki.valid.txt']) {
  test(`training does not start on ${name} without a question, named or in a folder by itself`, async t => {
    const path = folder(name)
    for (const paths of [[path], [join(path, name)]]) {
      await t.throwsAsync(toTrain(paths), { code: 'DATA_INVALID', message: /is named as test.*split=none$/ })
      t.is(await toTrain(paths, { fields: { split: 'none' } }), 1)
    }
  })
}

test('the rows of a file decide before its name whether training asks', async t => {
  await t.throwsAsync(toTrain([table('text,split', 'a,test', 'b,test')]), { message: /is marked as test.*split=none$/ })
  t.is(await toTrain([fileWith('qa_eval.csv', 'text,split\na,train\nb,test')]), 1)
})

test('training asks nothing about topics, source code, or test files that it skips', async t => {
  for (const names of ['blood_test.jsonl', 'latest.jsonl', 'the_test_of_time.txt', 'test.jsonl train.jsonl'])
    t.is(await toTrain([folder(names)]), 1)
  for (const names of ['a.py test.txt', 'a.md testing.md']) t.is(await toTrain([folder(names)]), 2)
})

test('messages in a column of documents get a question', async t => {
  const text = JSON.stringify(chat('q', 'a'))
  t.deepEqual(await answersTo(table('text', `"${text.replaceAll('"', '""')}"`)), ['q|*a', text])
  t.deepEqual(await answersTo(lines({ text })), ['q|*a', text])
  t.deepEqual(await answersTo(lines({ text: chat('q', 'a') })), ['q|*a'])
  t.deepEqual(await answersTo(lines({ prompt: text, completion: 'b' })), [`${text}|*b`])
  const python = text.replaceAll('"', "'")
  await t.throwsAsync(read(table('text', 'plain', `"${python}"`)), {
    message: /line 3: .*json\.dumps.*fields\.text=text$/,
  })
  t.deepEqual((await read(lines({ text: `Send ${text}` }))).rows, [`Send ${text}`])
})

test('a column that may belong to the prompt gets a question, and both answers work', async t => {
  for (const [path, expected] of [
    [table('system,instruction,question,output', 'S,I,Q,a'), ['S|I\n\nQ|*a', 'S|I|*a']],
    [lines({ question: 'Q', choices: ['x', 'y'], answer: 1 }), ['Q\n\n["x", "y"]|*1', 'Q|*1']],
    [table('Question,A,B,C,D,Answer', 'Q,x,y,z,,B'), ['Q\n\nx\n\ny\n\nz|*B', 'Q|*B']],
    [table('prompt,completion,context', 'P,a,', 'R,b,C'), ['P|*a', 'P|*a']],
    [table('id,prompt,Ticket body,completion', '1,P,x,a', '2,P,y,b', '3,P,z,a'), ['P\n\nx|*a', 'P|*a']],
  ] as const) {
    t.deepEqual(await answersTo(path), [...expected])
  }
  for (const path of [
    table('id,prompt,completion,source', '1,P,a,s', '2,P,b,s', '3,P,c,s'),
    table('prompt,completion,source', 'P,a,x', 'P,b,y', 'P,c,z', 'Q,d,z'),
    lines({ prompt: 'Q? x or y', question: 'Q?', choices: ['x', 'y'], completion: 'x' }),
  ])
    await t.notThrowsAsync(read(path))
  t.is((await decodedCorpus([table('question,options,answer', 'Q,x,a')])).bytes, 'Q\na\n'.length)
})

test('an example beside its rendered text gets a question, with a prompt that lacks the answer', async t => {
  const rendered = table('instruction,input,answer,text', 'I,N,a,I N: a')
  t.deepEqual(await answersTo(rendered), ['I\n\nN|*a', 'I N: a'])
  t.deepEqual(await answersTo(table('query,text,answer', 'Q,passage,a')), ['Q\n\npassage|*a', 'passage'])
  t.deepEqual(await answersTo(table('instruction,text,label', 'I,I: a,a')), ['I|*a', 'I: a|*a'])
  t.deepEqual((await read(rendered, { trainLabels: false })).rows, ['I N: a'])
  const { warnings } = await openFiles(
    table('instruction,answer,text', `I,a,I: a ${'word '.repeat(200)}`),
    { partitions: 1 },
    { context: 8 },
  )
  t.regex(warnings!.join(), /not instruction, answer: .*prompt: A,/)
})

test('ids, known parts and copies are not reported as unread, but other columns are', async t => {
  const pair = { prompt: 'q', completion: 'a' }
  const result = { role: 'tool', name: 'f', content: 'r', id: 'm1' }
  for (const path of [
    lines({ ...pair, ID: 1, _id: 2, ticket_id: 3, sampleId: 4, uuid: 5 }),
    table(',prompt,completion', '0,q,a'),
    lines({ prompt: 'q', chosen: 'a', rejected: 'b', score_chosen: 8, score_rejected: 2 }),
    lines({
      input: { messages: chat('q', 'a').slice(0, 1), parallel_tool_calls: true },
      preferred_output: 'a',
      non_preferred_output: 'b',
    }),
    lines({ messages: [...chat('q', 'a'), result], prompt: 'q', parallel_tool_calls: false }),
    lines({ instruction: 'q', output: 'a', text: '### q ### a' }),
    table('text,label,label_text', 'q,0,a'),
    table('id,text', '1,q'),
  ])
    t.deepEqual((await read(path)).unread, [])
  const others = { rejected: true, paid: 1, label_id: 2, text: 'other' }
  t.deepEqual((await read(lines({ ...pair, ...others }))).unread, Object.keys(others))
  t.deepEqual((await read(lines({ messages: chat('q', 'a'), prompt: 'Be brief.' }))).unread, ['prompt'])
})

test("Python's NaN is an empty cell, except within text", async t => {
  const path = fileWith('a.jsonl', String.raw`{"instruction": "\"NaN\\", "input": NaN, "output": -Infinity}`)
  t.deepEqual((await read(path)).rows, ['"NaN\\|*-Infinity'])
})

test('records may be stored by id', async t => {
  const file = (value: object): string => fileWith('a.json', JSON.stringify(value, null, 1))
  const pair = (answer: string): object => ({ question: 'q', answer })
  const path = file({ 20: pair('a'), x: pair('b') })
  t.deepEqual(await read(path), { rows: ['q|*a', 'q|*b'], unread: [] })
  const unknown = file({ 1: { ASK: 'q', verdict: 'a' }, 2: { ASK: 'r', verdict: 'b' } })
  await t.throwsAsync(read(unknown), { message: /row 1: found the fields ASK, verdict/ })
  t.deepEqual((await read(unknown, { fields: { prompt: 'ask', completion: 'verdict' } })).rows, ['q|*a', 'r|*b'])
  t.deepEqual((await read(file({ train_1: pair('a'), test_1: pair('b') }))).rows, ['q|*a'])
  await t.throwsAsync(read(file({ train: pair('a'), test: pair('b') })), { message: /found the fields train, test/ })
})

test('a list of messages is a conversation', async t => {
  const chats = [chat('q', 'a'), chat('r', 'b')]
  for (const path of [
    lines(...chats),
    lines(chats[0], { messages: chats[1] }),
    fileWith('a.jsonl.txt', jsonl(chats)),
    fileWith('a.json', JSON.stringify(chats, null, 2)),
  ])
    t.deepEqual(await read(path), { rows: ['q|*a', 'r|*b'], unread: [] })
  const [line] = jsonl(chats).split(']')
  for (const [text, message] of [
    [`${line}]\n${line}\n${line}]`, /line 2: .*never closed/],
    [`${line}]\n${line}`, /line 2: .*never closed/],
    ['[["q", "a"]]', /found another list.*orient="records"/],
    ['{"columns": ["prompt", "completion"], "index": [0], "data": [["q", "a"]]}', /orient="records"/],
  ] as const)
    await t.throwsAsync(read(fileWith('a.jsonl', text)), { message })
})

test('records in a nested list are refused with the command that takes them out', async t => {
  const pairs = [{ prompt: 'q', completion: 'a' }]
  const command = extractionAdvice('items')
  const refusal = async (value: unknown, settings?: ReadSettings) =>
    (await t.throwsAsync(read(fileWith('a.json', JSON.stringify(value)), settings))).message
  for (const value of [
    { ok: true, result: { items: pairs } },
    { meta: [{ page: 1 }], items: pairs },
    { data: [{ title: 't', sections: [{ items: pairs }] }] },
  ]) {
    const message = await refusal(value)
    t.true(message.endsWith(command), message)
    t.notRegex(message, /data\.fields/)
  }
  const unknown = { result: { items: [{ ask: 'q', reply: 'a' }] } }
  t.true((await refusal(unknown)).endsWith(`If the records are those in items, first ${command}`))
  t.regex(
    await refusal(unknown, { fields: { prompt: 'ask', completion: 'reply' } }),
    /its records lie in the nested list items/,
  )
  t.true(tooLongJson(JSON.stringify(unknown), { path: 'a.json' }, () => false).message.endsWith(command))
  t.regex(await refusal({ a: { "'; rm": pairs } }), /\."KEY"/)
})

test('data.fields takes nested names', async t => {
  const named = (completion: string): ReadSettings => ({ fields: { prompt: 'ask', completion } })
  const path = lines({ ask: 'q', info: { Answer: 'a', all: ['b'] } }, { ask: 'r', info: {} })
  t.deepEqual(await read(path, named('info.answer')), { rows: ['q|*a', 'r|'], unread: [] })
  t.is((await read(path, named('info.all.0'))).rows[0], 'q|*b')
  await t.throwsAsync(read(path, named('info.anser')), { message: /nested fields are info\.Answer, info\.all$/ })
  for (const rows of [
    ['ask,info', 'q,"{""answer"": 4.50}"'],
    ['ask,info.answer', 'q,4.50'],
  ])
    t.deepEqual((await read(table(...rows), named('info.answer'))).rows, ['q|*4.50'])
  await t.throwsAsync(read(table('ask,info', "q,{'answer': 1}"), named('info.answer')), { message: /json\.dumps/ })
  const fields = { prompt: 'messages.0.content', completion: 'messages.1.content' }
  t.deepEqual((await read('chat/messages.parquet', { fields })).rows, (await read('chat/messages.jsonl')).rows)
  t.regex(
    (await read('chat/messages.parquet', { fields: { ...fields, completion: 'messages.1.role' } })).rows[0]!,
    /\*assistant$/,
  )
})

test("ms-swift's calls are one answer with the text before them", async t => {
  const call = (city: string): object => ({
    role: 'tool_call',
    content: JSON.stringify({ name: 'f', arguments: { city } }),
  })
  const results = ['1', '2'].map(content => ({ role: 'tool_response', content }))
  const messages = [...chat('q', 'Wait.'), call('A'), call('B'), ...results, call('C')]
  t.deepEqual(await read(lines({ messages })), {
    rows: ['q|*Wait.<f{"city":"A"}><f{"city":"B"}>|1|2|*<f{"city":"C"}>'],
    unread: [],
  })
})

test('a transcript and one large object are refused with the way to convert them', async t => {
  const chosen = '\n\nHuman: q\n\nAssistant: a'
  await t.throwsAsync(read(lines({ chosen, rejected: chosen })), {
    message: /HH-RLHF: split it at each "\\n\\nHuman: "/,
  })
  t.deepEqual(await answersTo(lines({ chosen, rejected: chosen })), [chosen])
  const row = JSON.stringify({ prompt: 'q'.repeat(10_000), completion: 'a' })
  const large = folderWith({
    'a.json': `{"info": {"by": [{}]}, "data": [${`${row},`.repeat(6500)}${row}]}`,
    'b.jsonl': row,
  })
  const message = /\{"data": \[\.\.\.\]\}.*64 MB.*jq -c '\."data"\[\]' FILE > data\.jsonl$/
  t.regex((await findTextFiles({ paths: [large], directory: '.' }, {})).warnings.join(), message)
  await t.throwsAsync(read(fileWith('a.json', `{${`"7": ${row},`.repeat(6500)}"8": ${row}}`)), {
    message: /by id.*jq -c '\.\[\]'/,
  })
})

test('no context is advised that the base does not allow', async t => {
  const rows = (length: number): string => table('prompt,completion', 'a,b', 'c,d', 'e,f', `${'q'.repeat(length)},a`)
  const advice = async (length: number, longestContext?: number): Promise<string> =>
    (await openFiles(rows(length), {}, { context: 100, longestContext })).warnings!.join()
  t.regex(await advice(200, 1024), /model\.context=2\d\d would fit all$/)
  t.regex(await advice(2000, 1024), /the longest needs 20\d\d, and the model allows 1024: shorten or split it$/)
  t.regex(await advice(200_000), /the longest needs 2000\d\d: shorten or split it$/)
  const { model } = parseSpecification('')
  t.is(
    longestContextOf({ ...model, kind: 'adapter', virtualTokens: 24 } as typeof model, { settings: { context: 1024 } }),
    1000,
  )
})
