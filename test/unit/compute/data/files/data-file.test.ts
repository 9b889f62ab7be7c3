import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { constants, gzipSync, zstdCompressSync } from 'node:zlib'
import test from 'ava'
import * as fc from 'fast-check'
import { type ReadSettings, readRecords, readText } from '../../../../../src/compute/data/files/data-file.ts'
import { StrictDecoder } from '../../../../../src/compute/data/files/decode-text.ts'
import { jsonRecords } from '../../../../../src/compute/data/files/json-records.ts'
import { conversationOf } from '../../../../../src/compute/data/files/record-content.ts'
import { findTextFiles } from '../../../../../src/compute/data/text-input.ts'
import { fileWith, inputs, jsonl } from '../../../../support/data-files.ts'

/** Each conversation as lines of role and content; trained ones have a star. A text file is one line. */
async function read(path: string, settings: ReadSettings = {}) {
  const file = (await findTextFiles({ paths: [path], directory: inputs }, settings)).files[0]!
  if (file.format === 'text') return [[(await Array.fromAsync(readText(file))).join('')]]
  return await Array.fromAsync(readRecords(file, settings), ({ values, schema, place }) =>
    conversationOf(values, schema.columns, place).map(
      turn => `${turn.role}${turn.isTrained ? '*' : ''}: ${turn.content}`,
    ),
  )
}

const pair = (prompt: string, answer: string) => [`user: ${prompt}`, `assistant*: ${answer}`]

test('all formats of the fixture give the conversations of its ChatML reference', async t => {
  const turns = readFileSync(join(inputs, 'chat/chatml.txt'), 'utf8').matchAll(
    /user\n(.*?)<\|im_end.*?assistant\n(.*?)<\|im_end/gs,
  )
  const expected = Array.from(turns, ([, prompt, answer]) => pair(prompt!, answer!))
  t.is(expected.length, 12)
  for (const name of [
    'messages.jsonl',
    'messages.parquet',
    'sharegpt.jsonl',
    'alpaca.json',
    'alpaca.jsonl',
    'prompt-completion.jsonl',
  ]) {
    t.deepEqual(await read(`chat/${name}`), expected, name)
  }
})

test('encoding, line ends and compression leave a text as it is', async t => {
  for (const name of ['utf8-bom.txt', 'utf16le.txt', 'utf16be.txt', 'crlf.txt', 'utf8.txt.gz']) {
    t.deepEqual(await read(`text/${name}`), [[readFileSync(join(inputs, 'text/utf8.txt'), 'utf8')]], name)
  }
})

const cell = fc
  .string({ unit: fc.constantFrom(...'ab é鯨🐳,;\t|"\\{}[]\n\u2028'), maxLength: 12 })
  .map(text => `${text}x`)
const rows = fc.array(fc.tuple(cell, cell), { minLength: 1, maxLength: 6 })
const recordsOf = (pairs: string[][]) => pairs.map(([prompt, completion]) => ({ prompt, completion }))
const table =
  (delimiter: string, above = '') =>
  (pairs: string[][]) =>
    above +
    [['Prompt', 'COMPLETION'], ['', ''], ...pairs]
      .map(row => row.map(text => (/[,;\t|"\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text)).join(delimiter))
      .join('\n')
const writers: [string, (pairs: string[][]) => string][] = [
  ['a.jsonl', pairs => jsonl(recordsOf(pairs))],
  ['a.jsonl.txt', pairs => jsonl(recordsOf(pairs))],
  ['a.JSON', pairs => JSON.stringify(recordsOf(pairs), null, 2)],
  ['a.json', pairs => JSON.stringify({ version: 1, data: recordsOf(pairs) })],
  ['a.csv', table(',')],
  ['a.csv', table(';', 'sep=;\nTickets, 5" screens;\n\n')],
  ['a.tsv', table('\t')],
  ['a.txt', table('\t')],
]
const encoders = [
  (text: string) => Buffer.from(text),
  (text: string) => Buffer.from(`\ufeff${text.replaceAll('\n', '\r\n')}`),
  (text: string) => Buffer.from(`\ufeff${text}`, 'utf16le'),
  (text: string) => Buffer.from(`\ufeff${text}`, 'utf16le').swap16(),
]
const checked = (bytes: Buffer) => zstdCompressSync(bytes, { params: { [constants.ZSTD_c_checksumFlag]: 1 } })
const packers = [
  (bytes: Buffer) => bytes,
  ...[gzipSync, zstdCompressSync, checked].map(
    pack => (bytes: Buffer) => Buffer.concat([pack(bytes.subarray(0, 9)), pack(bytes.subarray(9))]),
  ),
]

test('any examples survive any format, encoding and compression', async t => {
  const property = fc.asyncProperty(
    rows,
    fc.constantFrom(...writers),
    fc.constantFrom(...encoders),
    fc.constantFrom(...packers),
    async (pairs, [name, write], encode, pack) => {
      t.deepEqual(
        await read(fileWith(name, pack(encode(write(pairs))))),
        pairs.map(each => pair(...each)),
      )
    },
  )
  await fc.assert(property, { seed: 1, numRuns: 300, endOnFailure: true })
})

test('records and their lines do not depend on where reads end', async t => {
  const property = fc.asyncProperty(rows, fc.integer({ min: 1, max: 9 }), async (pairs, size) => {
    const bytes = encoders[1]!(jsonl(recordsOf(pairs)))
    async function* pieces() {
      const decoder = new StrictDecoder('utf-8', problem => new Error(problem))
      for (let at = 0; at < bytes.length; at += size) yield decoder.decode(bytes.subarray(at, at + size))
    }
    t.deepEqual(
      await Array.fromAsync(
        jsonRecords(pieces(), {
          path: 'a',
          recognises: names => names.length > 0,
          divides: () => false,
        }),
      ),
      recordsOf(pairs).map((value, i) => ({ value, place: { path: 'a', line: i + 1 } })),
    )
  })
  await fc.assert(property, { seed: 2, endOnFailure: true })
})

test('optional parts of records are read', async t => {
  const user = { role: 'user', content: 'a' }
  const file = fileWith(
    'a.jsonl',
    jsonl([
      { instruction: 'c', input: 'd', output: 3, system: 's', history: [['a', 'b']], text: 'rendered' },
      {
        messages: [
          {
            role: 'user',
            content: [
              { type: 'text', text: 'a' },
              { type: 'text', text: 'b' },
            ],
          },
          { role: 'assistant', content: 'c', weight: 0 },
        ],
      },
      { prompt: [user, { role: 'assistant', content: 'b' }, user], completion: [{ role: 'assistant', content: 'c' }] },
    ]),
  )
  t.deepEqual(await read(file), [
    ['system: s', ...pair('a', 'b'), ...pair('c\n\nd', '3')],
    ['user: a\nb', 'assistant: c'],
    ['user: a', 'assistant: b', ...pair('a', 'c')],
  ])
})

test("data.fields names columns; another site's file may have a known schema instead, but not documents", async t => {
  const settings = { fields: { prompt: 'text', completion: 'category' } }
  t.deepEqual(await read(fileWith('a.csv', 'Category,text\nscreen,my 5" phone\n'), settings), [
    pair('my 5" phone', 'screen'),
  ])
  t.is((await read('chat/messages.jsonl', settings)).length, 12)
  await t.throwsAsync(read(fileWith('a.csv', 'text,label\na,b\n'), settings), {
    message: /fields text, label; expected text and category/,
  })
})

const good = jsonl([{ prompt: 'a', completion: 'b' }])
const fixture = (name: string) => readFileSync(join(inputs, name))
const refusals: [name: string, content: () => string | Uint8Array, message: RegExp][] = [
  ['broken.jsonl', () => fixture('chat/broken-line-7.jsonl'), /broken\.jsonl, line 7: invalid JSON/],
  ['open.jsonl', () => `${good}{"prompt": "a"\n${good}`, /line 2: .*never closed/],
  ['cut.json', () => `[${good},`, /before its array is closed/],
  ['missing.jsonl', () => `${good}\n{"prompt": "a"}`, /line 3: found the fields prompt;/],
  ['mixed.jsonl', () => `${good}{"text": "a"}`, /line 2: expected prompt and completion/],
  ['dialog.jsonl', () => jsonl([{ dialog: [{ text: 'a' }] }]), /line 1: found the fields dialog;/],
  ['role.jsonl', () => jsonl([{ messages: [{ role: 'robot', content: 'a' }] }]), /line 1: .*"robot"/],
  ['escape.jsonl', () => jsonl([{ '\x1b[31m': 1 }]), /fields {2}\[31m;/],
  ['deep.jsonl', () => `{"text": ${'['.repeat(101)}`, /deeper than the limit of 100/],
  ['huge.jsonl', () => `{"text": "${'a'.repeat(64_000_000)}"}`, /limit of 64 MB/],
  ['comma.csv', () => 'prompt,completion\n"a\nb",c\nHi, you,d\n', /line 4: found 3 cells/],
  ['short.csv', () => 'prompt,completion\na,b\nhalf a\nprompt,c\n', /line 3: found 1 cell /],
  ['quote.csv', () => 'prompt,completion\na,b\n"c,d\ne,f\n"g",h\n', /line 3: the quotes/],
  ['twice.csv', () => 'text,Text\na,b\n', /two columns are named "text"/],
  ['latin1.txt', () => fixture('text/latin1.txt'), /invalid UTF-8 in line 1, .*encoding: save the file as UTF-8/],
  ['late.txt', () => Buffer.from(`${'a\n'.repeat(40_000)}ä b\nc`, 'latin1'), /invalid UTF-8 in line 40001,/],
  ['cut.txt', () => Buffer.from('a\n鯨').subarray(0, -1), /invalid UTF-8 in line 2,/],
  ['unmarked.csv', () => Buffer.from('text\nabc\n', 'utf16le'), /encoding .* byte order mark: save the file as UTF-8/],
  ['appended.txt', () => `${'a\n'.repeat(40_000)}${'b\0'.repeat(100)}`, /in line 40001, .*encoding/],
  ['photo.txt', () => fixture('mixed/photo.png'), /is a binary file/],
  ['cut.jsonl.gz', () => fixture('text/documents.jsonl.gz').subarray(0, -20), /truncated gzip/],
  ['cut.jsonl.zst', () => fixture('text/documents.jsonl.zst').subarray(0, -20), /truncated zstd/],
  ['cut.parquet', () => fixture('chat/messages.parquet').subarray(0, -20), /cannot be read as Parquet/],
  ['bomb.zst', () => zstdCompressSync(Buffer.alloc(40e6, 'a')), /limit of 500 times/],
  ['lfs.parquet', () => 'version https://git-lfs.github.com/spec/v1\n', /git lfs pull/],
]
for (const [name, content, message] of refusals) {
  test(`${name} is refused with its cause`, async t => {
    await t.throwsAsync(read(fileWith(name, content())), { code: 'DATA_INVALID', message })
  })
}
