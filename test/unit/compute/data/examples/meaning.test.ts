import { readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { deflateRawSync } from 'node:zlib'
import { ZipArchive } from '@borgar/zip'
import test from 'ava'
import { ExampleSet } from '../../../../../src/compute/data/examples/example-set.ts'
import { readExamples } from '../../../../../src/compute/data/examples/read-examples.ts'
import type { Split } from '../../../../../src/compute/data/files/split-names.ts'
import { requireFields } from '../../../../../src/compute/data/files/survey-files.ts'
import { rowsSetAside } from '../../../../../src/compute/data/files/unused-rows.ts'
import { openText, type TextConfig, textData } from '../../../../../src/compute/data/text-data.ts'
import { findTextFiles } from '../../../../../src/compute/data/text-input.ts'
import { dataInit, fileWith, folderWith, inputs, jsonl, openFiles } from '../../../../support/data-files.ts'

const directory = join(inputs, 'meaning')
const named = (prompt: string | string[], completion: string, more = {}) => ({
  fields: { prompt, completion, ...more },
})

const BY_NAMES = { fields: { split: 'names' } }

/** Each example as text, with «what is trained» marked. */
async function read(path: string, settings: Partial<TextConfig> = {}, jinja?: string) {
  const format = jinja ? { template: { jinja }, begins: [], ends: ['$'.charCodeAt(0)] } : undefined
  const { found, input } = await openText(textData.settings.parse(settings), dataInit(path, { directory, format }))
  requireFields(found, settings.fields)
  const set = await ExampleSet.open(found.files, input, 2000)
  const texts = set.sizes.map((_, i) => {
    const { tokens, trained } = set.at(i)
    const mark = (at: number): string => (!trained[at] === !trained[at + 1] ? '' : trained[at] ? '»' : '«')
    return Buffer.from(tokens.flatMap((token, at) => [token, ...Buffer.from(mark(at))])).toString()
  })
  set.close()
  const answers = texts.map(text => /«(.*)»/s.exec(text)![1])
  return { texts, answers, warnings: [...found.warnings, ...set.warnings].join('\n') }
}

for (const [path, settings, first, warnings] of [
  ['context.jsonl', {}, 'Which shelf holds the box?\n\nBox 1 went to shelf 2.«Shelf 2.»', /^$/],
  ['alpaca.jsonl', named('instruction', 'output'), 'Name the shelf.«Shelf 2.»', /^Not read: input, text\./],
  ['system-column.jsonl', named('question', 'answer'), 'Which shelf holds box 1?«Étagère 2.»', /^Not read: system\./],
  [
    'system-column.jsonl',
    named('question', 'answer', { system: 'system' }),
    'Answer in French.\nWhich shelf holds box 1?«Étagère 2.»',
    /^$/,
  ],
  [
    'sql.jsonl',
    named(['context', 'question'], 'answer'),
    'CREATE TABLE boxes_1 (shelf INT)\n\nHow many boxes?«SELECT COUNT(*) FROM boxes_1»',
    /^$/,
  ],
  ['train-false.jsonl', {}, 'Which shelf holds box 1?Wrong.\nAgain?«Shelf 2.»', /^$/],
  ['preferences.jsonl', named('prompt', 'chosen'), 'Which shelf holds box 1?«Shelf 2.»', /^$/],
  ['reasoning.jsonl', {}, 'Which shelf holds box 1?«Shelf 2.»', /no place for the reasoning_content of 12 examples/],
] as const) {
  test(`${path} with ${JSON.stringify(settings)}`, async t => {
    const found = await read(path, settings)
    t.is(found.texts[0], first)
    t.regex(found.warnings, warnings)
  })
}

test('keys of later records, keys of messages and unnamed columns are named', async t => {
  const messages = [
    { role: 'user', content: 'a', name: 'n' },
    { role: 'assistant', content: 'b', weight: 0.5 },
  ]
  const path = fileWith(
    'a.jsonl',
    jsonl([
      { prompt: 'a', completion: 'b' },
      { messages, label: 3 },
    ]),
  )
  t.regex((await read(path)).warnings, /^Not read: label, name in messages, weight in messages\./)
  t.regex((await read(fileWith('a.csv', 'prompt,,completion\na,x,b'))).warnings, /^Not read: the unnamed column 2\./)
})

test('answers that are marked as bad are left out', async t => {
  const { answers, warnings } = await read('thumbs.jsonl')
  t.deepEqual(new Set(answers), new Set(['Shelf 2.', 'Shelf 4.']))
  t.regex(warnings, /^Skipped 6 records rated as bad/)
  t.deepEqual(
    (await read(fileWith('a.csv', 'prompt,completion,Label\na,good,TRUE\nb,bad,False\nc,unrated,'))).answers,
    ['good', 'unrated'],
  )
  t.deepEqual((await read('thumbs.jsonl', named('prompt', 'label'))).answers.slice(0, 2), ['true', 'false'])
})

test('values stay as written', async t => {
  t.like((await read('numbers.jsonl')).answers, ['9400111899223456781', '4.50', '3.10'])
  t.regex((await read('long-argument.jsonl')).texts[0]!, /\{"parcel": 9400111899223456001, "kg": 2\.0\}/)
  t.regex((await read('twice-encoded.jsonl')).answers[0]!, /"arguments": \{"level": 1\}/)
  t.deepEqual(await read('tools.parquet'), await read('tools.jsonl'))
  t.deepEqual(await read('lists.csv'), await read('lists.jsonl'))
  t.is((await read('scores.parquet')).answers[0], '0.1')
  t.is((await read('date.parquet')).answers[0], '2025-01-01')
  const labels = await read('labels.parquet', named('text', 'label'))
  t.deepEqual([...new Set(labels.answers)].sort(), ['billing', 'delivery', 'returns'])
  t.regex(labels.warnings, /^Skipped 1 record without a prompt or answer/)
  const types = {
    price: '-0.50',
    wide: '12345678901234567890.10',
    long: '9007199254740993',
    whole: '2.0',
    small: '7',
    stamp: '1969-01-02 03:04:05.000006',
    zoned: '2025-01-02 00:00:00+00:00',
    time: '03:04:00',
  }
  for (const [column, text] of Object.entries(types))
    t.deepEqual((await read('types.parquet', named('prompt', column))).answers, [text])
})

test('a workbook gives its cells as they are shown, and names what it leaves out', async t => {
  const { answers, warnings } = await read('formats.xlsx', BY_NAMES)
  t.deepEqual(answers, [
    '00501',
    '4.50',
    '15%',
    '123456789012345',
    '0.3',
    '2025-01-02',
    '2025-01-02 03:04:05',
    ' a\nb & é',
    'both',
    'both',
    'More',
  ])
  t.regex(
    warnings,
    /^Skipped 1 row \(test split\).*Not read: the sheet Notes, the unnamed column D\..*sheet Cases, row 12/s,
  )
  t.is((await read('sheet.xlsx')).answers[0], 'Shelf 2.')
})

test('refusals name the way forward', async t => {
  const header = Buffer.from('PK\x03\x04\0\0\0\0\x08'.padEnd(30, '\0'))
  for (const [path, message] of [
    [folderWith({ 'README.md': 'About', 'a.csv': 'query,reply\na,b' }), /found the fields query, reply.*data\.fields/],
    ['saved', /load_from_disk\(".*train"\)\.to_parquet/],
    ['acme/tickets', /write hf:\/\/datasets\/acme\/tickets$/],
    [fileWith('a.csv', `prompt,completion\na,"[{'role': 'assistant', 'content': 'b'}]"`), /line 2.*json\.dumps/],
    [fileWith('a.xlsx', readFileSync(join(directory, 'sheet.xlsx')).subarray(0, 900)), /cannot be read as an Excel/],
    [fileWith('a.xlsx', Buffer.concat([header, deflateRawSync(Buffer.alloc(33e6), { level: 1 })])), /limit of 32 MB/],
  ] as const)
    await t.throwsAsync(read(path), { message })
  await t.throwsAsync(read('corrected.csv', named('prompt', 'corected')), {
    message: /corrected, but data.fields names prompt, corected$/,
  })
})

test('split files mean what they say', async t => {
  const data = await openFiles('splits', {}, { directory })
  t.regex(data.describe().summary, /8 for training, 2 for validation/)
  t.regex(data.warnings!.join(), /\(test split\): .*test\.jsonl/)
  t.regex((await read('splits/test.jsonl')).warnings, /Used for training, though/)
  for (const [train, others] of [
    ['data/train-00000-of-00001.jsonl', 'data/test-00000-of-00001.jsonl README.md'],
    ['train/blood_test.jsonl', 'dev/0.jsonl test/0.jsonl'],
    ['wiki.train.txt', 'wiki.valid.txt wiki.test.txt'],
    ['blood_test.jsonl latest.jsonl', 'empty.bin'],
    ['train_sft-00000-of-00003-a1f.jsonl', 'test_sft-00000-of-00001-9c.jsonl'],
    ['test/a.py train.py', 'empty.bin'],
  ] as const) {
    const content = (name: string): string =>
      name.endsWith('.jsonl') ? '{"text": "a"}' : name.endsWith('.bin') ? '' : 'a'
    const folder = folderWith(Object.fromEntries(`${train} ${others}`.split(' ').map(name => [name, content(name)])))
    t.is((await findTextFiles({ paths: [folder], directory }, {})).files.map(({ name }) => name).join(' '), train)
  }
  const { files } = await findTextFiles({ paths: ['splits'], directory, purpose: 'test' }, {})
  t.deepEqual(
    files.map(({ path }) => basename(path)),
    ['test.jsonl'],
  )
})

test.serial('the date in a prompt does not decide what is held out', async t => {
  const jinja = "{{ strftime_now('%d %b %Y') }} {% for m in messages %}{{ m.content }}{% endfor %}"
  const heldOutOn = async (zone: string): Promise<string> => {
    process.env.TZ = zone
    const init = {
      directory,
      format: { template: { jinja }, begins: [], ends: [] },
      cache: { directory: folderWith({}) },
    }
    const { validation } = await openFiles('doubles.csv', {}, init)
    return String.fromCharCode(...validation.flatMap(({ tokens }) => [...tokens!]))
  }
  const [east, west] = [await heldOutOn('Etc/GMT-14'), await heldOutOn('Etc/GMT+12')]
  const date = /\d\d [A-Z][a-z]{2} \d{4}/g
  t.not(east, west)
  t.is(east.replaceAll(date, ''), west.replaceAll(date, ''))
})

test('a thought is opened and closed once, also where the template drops it', async t => {
  const template = (prompt: string): string =>
    `{% for m in messages %}{{ m.role[0] }}:{{ m.content.split('</think>')[-1] }}{{ '$' if m.role == 'assistant' else ' ' }}{% endfor %}{{ '${prompt}' if add_generation_prompt else '' }}`
  const answers = [{ content: 'B', reasoning_content: 'R' }, { content: '<think>\nR\n</think>\n\nB' }, { content: 'B' }]
  const path = fileWith(
    'a.jsonl',
    jsonl(answers.map(each => ({ prompt: 'A', completion: [{ role: 'assistant', ...each }] }))),
  )
  const closed = '\n</think>\n\nB$'
  t.deepEqual((await read(path, {}, template('a:<think>\\n'))).answers, [`R${closed}`, `R${closed}`, closed])
  t.deepEqual((await read(path, {}, template('a:'))).answers, [`<think>\nR${closed}`, `<think>\nR${closed}`, 'B$'])
})

test('documents that join a run on examples get a warning', async t => {
  const { warnings } = await findTextFiles({ paths: ['builtin:moby-dick'], directory }, { paths: ['own:examples'] })
  t.regex(warnings[0]!, /^The run trains on examples, but these files hold documents/)
})

const table = (text: string): string => fileWith('a.csv', text)

test('common pairs of columns train their answers', async t => {
  for (const header of ['Question,Answer', 'input,output', 'text,label'])
    t.deepEqual((await read(table(`${header}\na,0`), { trainLabels: true })).texts, ['a«0»'])
  t.deepEqual((await read(table('text,label,label_text\na,0,billing'), { trainLabels: true })).answers, ['billing'])
  t.is((await findTextFiles({ paths: [table('text,label\na,b')], directory }, {})).content, 'documents')
  t.is((await read('dataset-clone')).answers.length, 12)
})

test('a class under another name is the answer, unless it is part of the metadata of a document', async t => {
  for (const text of ['text,category\na,b', 'Text,Labels\na,b', 'id,text,intent,split\n1,a,b,train'])
    t.deepEqual((await read(table(text), { trainLabels: true })).texts, ['a«b»'])
  const paths = [table('text,category,url\na,b,c')]
  t.is((await findTextFiles({ paths, directory }, { trainLabels: true })).content, 'documents')
})

test('extracted entities in a message are not taken for its content parts', async t => {
  const answer = async (content: string) => {
    const messages = `[{"role": "user", "content": "a"}, {"role": "assistant", "content": ${content}}]`
    return (await read(fileWith('a.jsonl', `{"messages": ${messages}}`))).answers[0]
  }
  for (const list of ['[{"text": "Oslo", "label": "LOC"}]', '[{"text": "Oslo", "type": "city"}]'])
    t.is(await answer(list), list)
  for (const parts of ['[{"type": "output_text", "text": "b", "annotations": []}]', '[{"text": "b", "image": null}]'])
    t.is(await answer(parts), 'b')
  await t.throwsAsync(answer('[{"type": "tool_use", "name": "f"}]'), { message: /only text among the content parts/ })
})

test('objects and lists are trained as JSON, and a single message as a message', async t => {
  const values = [
    '{"price": 4.50, "to": "é"}',
    '[{"name": "Ann", "role": "user"}]',
    '{"from": "Oslo", "value": 3}',
    '[]',
  ]
  const path = fileWith('a.jsonl', values.map(value => `{"input": "a", "output": ${value}}\n`).join(''))
  t.deepEqual((await read(path)).answers, values)
  for (const settings of [{}, named('conversations', 'chosen')])
    t.like((await read('pref-sharegpt.jsonl', settings)).texts, [
      'HelloYes?\nMy invoice 0 is wrong«billing»',
      'My router 1 is wrong«network»',
    ])
})

/** Examples to use, and for validation. */
async function counts(path: string, places: { purpose?: Split; validationPaths?: string[] } = {}, settings = {}) {
  const { files, validation = [] } = await findTextFiles({ paths: [path], directory, ...places }, settings)
  const count = async (some: typeof files) =>
    (await Promise.all(some.map(file => Array.fromAsync(readExamples(file, settings))))).flat().length
  return [await count(files), await count(validation)]
}

test('a column or the sheets split a file', async t => {
  for (const path of ['split-column.csv', 'three-sheets.xlsx']) {
    t.regex((await openFiles(path, {}, { directory })).describe().summary, /30 for training, 6 for validation/)
    t.deepEqual(await counts(path, { validationPaths: [path] }), [30, 6])
    t.deepEqual(await counts(path, { purpose: 'test' }), [9, 0])
    t.regex((await read(path)).warnings, /^Used for validation.* 6 rows.*\nSkipped 9 rows \(test split\).*$/)
  }
  const rows = (...splits: string[]): string =>
    `prompt,completion,Split\n${splits.map((split, i) => `a,${i},${split}`).join('\n')}`
  t.deepEqual((await read(table(rows('unsupervised', ' Train', 'TEST')), { fields: { split: 'split' } })).answers, [
    '1',
  ])
  t.deepEqual((await read(table(rows('holdout', '')))).answers, ['1'])
  t.regex((await read(table(rows('2:1', '3:1')))).warnings, /^Not read: Split/)
  t.regex((await read(table(rows('test')))).warnings, /^Used for training, though/)
  t.deepEqual(await counts(folderWith({ 'a.csv': rows('train'), 'b.csv': rows('test', 'dev') })), [1, 1])
})

test('where names are splits, files of other names are left out beside a training split', async t => {
  const trained = async (names: string): Promise<string> => {
    const files = names.split(' ').map(name => [name, name.endsWith('.txt') ? 'a' : '{"text": "a"}'])
    const found = await findTextFiles({ paths: [folderWith(Object.fromEntries(files))], directory }, BY_NAMES)
    return found.files.map(({ name }) => name).join(' ')
  }
  t.is(await trained('holdout-00000-of-00001.jsonl train-00000-of-00001.jsonl'), 'train-00000-of-00001.jsonl')
  t.is(await trained('all.jsonl qa_train.jsonl qa_test.jsonl'), 'qa_train.jsonl')
  for (const topics of ['bus.txt train.txt', 'billing.jsonl training_requests.jsonl'])
    t.is(await trained(topics), topics)
})

const pairs = (...more: object[]) => more.map((each, i) => ({ prompt: 'a', completion: `${i}`, ...each }))

test('split names are recognised as people spell them, in folders and sheets', async t => {
  const folder = (...names: string[]) =>
    folderWith(Object.fromEntries(names.map(name => [`${name}.jsonl`, jsonl(pairs({ completion: name }))])))
  for (const [train, held] of [
    ['tickets', 'Hold-out'],
    ['tickets', 'tickets_test'],
    ['Tickets', 'Tickets (test)'],
    ['qaTrain', 'qaTest'],
    ['TrainingExamples', 'TestExamples'],
  ] as const) {
    t.deepEqual((await read(folder(train, held), BY_NAMES)).answers, [train])

    const zip = new ZipArchive(new Uint8Array(readFileSync(join(directory, 'three-sheets.xlsx'))).buffer)
    const names = (await zip.readText('xl/workbook.xml'))!
    await zip.write('xl/workbook.xml', names.replace(/"train"/i, `"${train}"`).replace(/"test"/i, `"${held}"`))
    const book = fileWith('a.xlsx', new Uint8Array(zip.toArrayBuffer()))
    t.deepEqual(
      [...(await counts(book, {}, BY_NAMES)), ...(await counts(book, { purpose: 'test' }, BY_NAMES))],
      [30, 6, 9, 0],
      held,
    )
  }
  t.like(await read(folder('DevOps', 'LATEST', 'Ops')), { answers: ['DevOps', 'LATEST', 'Ops'], warnings: '' })
  const unsure = await read(folder('blood_test', 'x-ray'))
  t.deepEqual(unsure.answers, ['blood_test', 'x-ray'])
  t.regex(unsure.warnings, /^Used for training, though named as test.*blood_test\.jsonl$/)
})

test('a column such as set or subset splits a file only if it holds nothing but split names', async t => {
  const rows = (name: string, ...values: string[]) =>
    table(`prompt,completion,${name}\n${values.map((value, i) => `a,${i},${value}`).join('\n')}`)
  for (const name of ['set', 'Subset', 'partition', 'split_name'])
    t.deepEqual(await counts(rows(name, 'train', 'Training', 'validate', 'Test set')), [2, 1], name)
  for (const topics of [
    ['human_eval', 'train'],
    ['training', ''],
  ])
    t.regex((await read(rows('subset', ...topics))).warnings, /^Not read: subset[^\n]*$/)
  t.deepEqual((await read(rows('subset,set', 'math,test', 'code,train'))).answers, ['1'])
})

test('a JSON object may hold a list for each split', async t => {
  const path = fileWith('a.json', JSON.stringify({ test: pairs({}), train: pairs({}, {}, {}), dev: pairs({}, {}) }))
  t.deepEqual([...(await counts(path)), ...(await counts(path, { purpose: 'test' }))], [3, 2, 1, 0])
})

test('a split that the first record lacks is refused, not trained on', async t => {
  const file = (mark: object) => fileWith('a.jsonl', jsonl(pairs({}, mark)))
  await t.throwsAsync(read(file({ split: 'test' })), { code: 'DATA_INVALID', message: /line 2: .*"split": null/ })
  for (const [key, value] of Object.entries({ split: 'test', label: 0 })) {
    const mended = fileWith('a.jsonl', jsonl(pairs({ [key]: null }, { [key]: value }, {})))
    t.deepEqual((await read(mended, { fields: { [key === 'label' ? 'rating' : key]: key } })).answers, ['0', '2'])
  }
  t.deepEqual((await read(file({ label: false }))).answers, ['0'])
  t.deepEqual((await read(file({ split: 'train', label: 1 }))).answers, ['0', '1'])
})

/** Rows whose answers count from 0, with one more column. */
const marked = (column: string, cells: string): string =>
  table(
    `question,answer,${column}\n${cells
      .split('|')
      .map((cell, i) => `a,${i},${cell}`)
      .join('\n')}`,
  )

/** One row in each file, likewise. */
const filesNamed = (names: string): string =>
  folderWith(Object.fromEntries(names.split(' ').map((name, i) => [`${name}.csv`, `question,answer\na,${i}`])))

test('what has two meanings is refused with the setting for each, and both work', async t => {
  for (const [path, key, value, kept] of [
    [marked('label', '0|1|0'), 'rating', 'label', '1'],
    [marked('label', 'true|false|true'), 'rating', 'label', '0,2'],
    [marked('Rating', 'good|bad|'), 'rating', 'Rating', '0,2'],
    [table('question,answer,rating\na,0,0\na,1,1\na,2,1\nTotal,,2'), 'rating', 'rating', '1,2'],
    [marked('split', 'train|test|legs'), 'split', 'split', '0'],
    [marked('split', 'train|test|'), 'split', 'split', '0'],
    [marked('set', 'train|test|bus'), 'split', 'set', '0'],
    [filesNamed('billing testing training'), 'split', 'names', '2'],
    [filesNamed('blood blood_test diet'), 'split', 'names', '0,2'],
  ] as const) {
    const message = new RegExp(`--set data.fields.${key}=${value};.*--set data.fields.${key}=none$`)
    await t.throwsAsync(read(path), { code: 'DATA_INVALID', message })
    t.is((await read(path, { fields: { [key]: value } })).answers.join(), kept)
    t.is((await read(path, { fields: { [key]: 'none' } })).answers.toSorted().join(), '0,1,2')
  }
  await t.throwsAsync(read('formats.xlsx'), { message: /may be splits or topics/ })
})

test('topics are no splits', async t => {
  for (const path of [
    filesNamed('blood_test diet strength_training'),
    filesNamed('billing diet training'),
    marked('split', 'legs|arms|circuit training'),
  ])
    t.is((await read(path)).answers.join(), '0,1,2')
})

test('a named column may have any name, but must be there and hold what it is named for', async t => {
  t.deepEqual((await read(marked('ok', 'no|yes'), { fields: { rating: 'ok' } })).answers, ['1'])
  t.deepEqual((await read(marked('phase', 'test|train'), { fields: { split: 'phase' } })).answers, ['1'])
  for (const [fields, message] of [
    [{ rating: 'ok' }, /line 3: the column ok holds "#ref!"/],
    [{ split: 'ok' }, /expected train, validation or test/],
    [{ reasoning: 'why' }, /data.fields names why$/],
  ] as const)
    await t.throwsAsync(read(marked('ok', '1|#REF!'), { fields }), { message })
})

test('rows that cannot be used count as skipped, and a test split as set aside', async t => {
  const folder = folderWith({
    'train.jsonl': jsonl(pairs({ label: false }, {}, {}, { completion: '' }, {})),
    'dev.jsonl': jsonl(pairs({ completion: '1' })),
    'test.jsonl': jsonl(pairs({}, {}, {}, {})),
  })
  t.is((await openFiles(folder)).skipped, 3)
  t.is((await openFiles('split-column.csv', {}, { directory })).skipped, 0)
  const setAside = async (path: string) => rowsSetAside(await findTextFiles({ paths: [path], directory }, {}), {})
  t.deepEqual([await setAside(folder), await setAside('split-column.csv')], [4, 9])
})

const [ASKED, ANSWERED] = [
  { role: 'user', content: 'A' },
  { role: 'assistant', content: 'B' },
]
const record = (value: object): string => fileWith('a.json', JSON.stringify(value))
const withParts = (...content: object[]): string => record({ messages: [ASKED, { ...ANSWERED, content }] })

test('preferences train the chosen answer, with their tools', async t => {
  const tools = [{ name: 'stock' }]
  const { texts } = await read(record({ messages: [ASKED, ANSWERED], tools }))
  t.regex(texts[0]!, /stock/)
  for (const value of [
    { messages: [ASKED], chosen: ANSWERED, tools },
    { messages: [ASKED, ANSWERED], chosen: [ASKED, ANSWERED], tools },
    { prompt: 'A', chosen: 'B', tools },
    { input: { messages: [ASKED], tools }, preferred_output: [ANSWERED] },
  ])
    t.deepEqual((await read(record(value))).texts, texts)
})

test('reasoning may be a content part or a column, or be left out', async t => {
  const jinja = '{% for m in messages %}{{ m.reasoning_content or "" }}|{{ m.content }}{% endfor %}'
  const parts = withParts({ type: 'reasoning', text: 'R' }, { type: 'text', text: 'B' })
  for (const [path, settings, answer] of [
    [parts, {}, 'R|B$'],
    [parts, { fields: { reasoning: 'none' } }, '|B$'],
    [marked('why', 'R'), { fields: { reasoning: 'why' } }, 'R|0$'],
  ] as const)
    t.deepEqual((await read(path, settings, jinja)).answers, [answer])
})

test('a table by columns gives rows, and other structure is refused or named', async t => {
  for (const cells of [{ 3: 'a', 7: 'b' }, ['a', 'b']])
    t.like(await read(record({ prompt: cells, completion: cells })), { texts: ['a«a»', 'b«b»'], warnings: '' })
  const ragged = await read(record({ prompt: { 1: 'b', 2: 'c' }, completion: ['x', 'y', 'z'], note: 'n' }))
  t.deepEqual(ragged.texts, ['b«y»', 'c«z»'])
  t.regex(ragged.warnings, /^Not read: note.*Skipped 1 record/s)
  const lists = { prompt: ['a', 'b'], completion: ['good', 'bad'] }
  t.regex((await read(record([lists, lists]))).warnings, /^In 2 examples, a list or object is read as JSON/)
  await t.throwsAsync(read(withParts({ type: 'text', text: 'B', train: false })), { message: /only whole answers/ })
  await t.throwsAsync(read(withParts({ type: 'tool_result', text: 'B' })), { message: /only text among/ })
})

test('hidden rows and rows that a quote has joined are counted', async t => {
  const zip = new ZipArchive(new Uint8Array(readFileSync(join(directory, 'filtered.xlsx'))).buffer)
  const sheet = 'xl/worksheets/sheet1.xml'
  await zip.write(sheet, (await zip.readText(sheet))!.replaceAll('hidden="1"', 'hidden="true"'))
  for (const path of ['filtered.xlsx', fileWith('libre.xlsx', new Uint8Array(zip.toArrayBuffer()))])
    t.regex((await read(path)).warnings, /^Read 6 hidden rows/)
  t.regex((await read('quotes.tsv')).warnings, /^In 1 record, a quoted cell seems to hold whole rows.*line 2/)
  t.is((await read(table('prompt,completion\n"Hello,\nwell, it cost 1,200",billing'))).warnings, '')
})

test("LibreOffice's and East Asian dates", async t => {
  t.deepEqual((await read('dates-1904.xlsx')).answers, ['2025-03-04'])
  t.deepEqual((await read('east-asian-dates.xlsx')).answers, Array(4).fill('2023-03-15'))
})

test('limits hold in Parquet and within cells', async t => {
  await t.throwsAsync(read('long-cell.parquet'), { code: 'DATA_INVALID', message: /row \d+: .*limit of 64 MB/ })
  const deep = `[{"role": "user", "content": {"a": ${'['.repeat(200)}${']'.repeat(200)}}}]`
  await t.throwsAsync(read(fileWith('a.tsv', `prompt\tcompletion\n${deep}\tb`)), { message: /line 2: .*100 levels/ })
  t.regex((await read(table(`prompt,completion\na,b\na,${'b'.repeat(2e6)}`))).warnings, /^Skipped 1 example longer/)
})

const TURNS =
  "{% for m in messages %}<{{ m.role }}>{{ m.content + '$' }}{% endfor %}{{ '<assistant> ' if add_generation_prompt else '' }}"

test('no template or end token is applied twice', async t => {
  const path = table('prompt,completion\n<user>a$<assistant>,b$\n<user>a$<assistant> ,b')
  t.like(await read(path, {}, TURNS), { texts: Array(2).fill('<user>a$<assistant> «b$»'), warnings: '' })
})

test('the Harmony format is refused by name', async t => {
  await t.throwsAsync(read('context.jsonl', {}, `${TURNS}<|channel|>`), { code: 'USAGE', message: /Harmony/ })
})

const chat = (answer: string) => [
  { role: 'user', content: 'q' },
  { role: 'assistant', content: answer },
]

test('preferences with an implicit prompt train the chosen conversation once', async t => {
  const file = fileWith('a.jsonl', jsonl([{ chosen: chat('good'), rejected: chat('bad') }]))
  for (const settings of [{}, named('chosen', 'chosen')]) t.deepEqual((await read(file, settings)).texts, ['q«good»'])
})

test('a system message in text parts is text', async t => {
  const file = fileWith('a.jsonl', jsonl([{ system: [{ text: 'S' }], messages: chat('a') }]))
  t.deepEqual((await read(file)).texts, ['S\nq«a»'])
})

test('thumbs are ratings', async t => {
  const file = fileWith('a.csv', 'question,answer,rating\np,a,thumbs_up\nq,b,Thumbs down\n')
  await t.throwsAsync(read(file), { message: /data.fields.rating/ })
  t.deepEqual((await read(file, { fields: { rating: 'rating' } })).answers, ['a'])
})

test('the first of several unknown records is no wrapper', async t => {
  const record = { data: { text: 'q' }, annotations: [{ result: [] }] }
  await t.throwsAsync(read(fileWith('a.json', JSON.stringify([record, record]))), { message: /data, annotations/ })
})
