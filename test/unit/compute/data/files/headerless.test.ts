import test from 'ava'
import { type ReadSettings, readRecords } from '../../../../../src/compute/data/files/data-file.ts'
import { findTextFiles } from '../../../../../src/compute/data/text-input.ts'
import { founderData } from '../../../../../src/run/own-data/founder-data.ts'
import { sharedSpecification } from '../../../../../src/run/own-data/shared-specification.ts'
import { parseSpecification } from '../../../../../src/run/specification/parse.ts'
import { fileWith, folderWith, inputs } from '../../../../support/data-files.ts'

const columns = ['prompt', 'completion']
const EXPECTED = ['text|spam', 'Hello, you\nthere|ham']

async function read(path: string, settings: ReadSettings = { columns }): Promise<string[]> {
  const { files } = await findTextFiles({ paths: [path], directory: inputs }, settings)
  return await Array.fromAsync(readRecords(files[0]!, settings), ({ values }) => Object.values(values).join('|'))
}

test('with data.columns, the first row is data unless it is a header', async t => {
  for (const [name, text] of [
    ['a.csv', 'text,spam\n"Hello, you\nthere",ham\n'],
    ['a.csv', '\r\ntext;spam\r\n"Hello, you\r\nthere";ham'],
    ['a.csv', 'sep=;\ntext;spam\n"Hello, you\nthere";ham'],
    ['a.txt', '\ufefftext\tspam\n"Hello, you\nthere"\tham\n'],
    ['a.csv', 'Prompt,Completion\ntext,spam\n"Hello, you\nthere",ham\n'],
    ['a.csv', 'question,answer\ntext,spam\n"Hello, you\nthere",ham\n'],
  ] as const)
    t.deepEqual(await read(fileWith(name, text)), EXPECTED, text)
})

test('a sheet without a header begins at its first column', async t => {
  for (const name of ['headerless.xlsx', 'headerless-moved.xlsx']) {
    t.deepEqual(await read(`meaning/${name}`), EXPECTED, name)
    await t.throwsAsync(read(`meaning/${name}`, { columns: ['text'] }), { message: /data.columns has 1 name$/ })
  }
})

test('a table without a header is refused with the setting, and one that does not fit it with its line', async t => {
  for (const text of ['Hi,ham\nBuy,spam\n', 'Hi,ham\n'])
    await t.throwsAsync(read(fileWith('a.csv', text), {}), { message: /--set 'data.columns=\[prompt, completion\]'$/ })
  await t.throwsAsync(read(fileWith('a.csv', 'Hi,ham\n1,Buy,spam\n')), {
    message: /line 2: found 3 cells where data.columns has 2/,
  })
  await t.throwsAsync(read(fileWith('a.csv', '1,5;low\n7,5;high\n')), { message: /divided by "," or by ";"/ })
})

test('a decimal comma in a further column is not taken for the delimiter', async t => {
  for (const [name, delimiter] of [
    ['a.tsv', '\t'],
    ['a.txt', '\t'],
    ['a.csv', '\t'],
    ['a.csv', ';'],
  ] as const) {
    const path = fileWith(name, 'Where?|Here|0,87\nWhen?|Now|0,55\n'.replaceAll('|', delimiter))
    await t.throwsAsync(read(path), { message: /line 1: found 3 cells where data.columns has 2: name every column/ })
    t.deepEqual(await read(path, { columns: [...columns, 'score'] }), ['Where?|Here|0,87', 'When?|Now|0,55'])
  }
  // Only some rows of this one have the further column.
  await t.throwsAsync(read(fileWith('a.tsv', 'Where?\tHere, now\nWhen?\tNow\t0,55\n')), { message: /line 2: found 3/ })
})

test('semicolons within the cells of a table with commas are text', async t => {
  const path = fileWith('a.csv', 'Colours?,red;green;blue\nSizes?,S;M;L\n')
  t.deepEqual(await read(path), ['Colours?|red;green;blue', 'Sizes?|S;M;L'])
})

test('rows may end in their delimiter, and a .tsv without tabs may have another one', async t => {
  for (const [name, text] of [
    ['a.tsv', 'Where?\tHere\t\nWhen?\tSoon, today\t\n'],
    ['a.csv', 'Where?;Here;\nWhen?;Soon, today;\n'],
    ['a.tsv', 'Where?,Here\nWhen?,"Soon, today"\n'],
  ] as const)
    t.deepEqual(await read(fileWith(name, text)), ['Where?|Here', 'When?|Soon, today'], text)
})

test("a founder's columns are its own, and no part of the run", async t => {
  const paths = [fileWith('a.csv', 'Hi,ham\n')]
  const given = parseSpecification(JSON.stringify({ data: { paths, columns } }))
  const { own } = await founderData(given, { directory: folderWith({}) })
  t.deepEqual(own.reading?.columns, columns)
  const { data } = await sharedSpecification(given, own)
  t.like(data, { paths: ['own:examples'], columns: undefined })
})
