import { cpSync, readFileSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import * as fc from 'fast-check'
import { evenTextBatches, textExamples } from '../../../../../src/compute/data/documents/text-batches.ts'
import { splitText } from '../../../../../src/compute/data/partitions/partition.ts'
import { random } from '../../../../../src/core/math/random.ts'
import { fileWith, folderWith, inputs, openFiles } from '../../../../support/data-files.ts'

const short = { context: 16 }
const text = (tokens: Iterable<number>) => Buffer.from([...tokens]).toString('latin1')

test('every window of a small corpus is continuous text', async t => {
  const whole = readFileSync(join(inputs, 'text/utf8.txt'), 'latin1')
  const { train, validation } = await openFiles(
    'text/utf8.txt',
    {},
    { ...short, batchSize: 1, partition: { index: 2, count: 4 } },
  )
  for (const batch of [...validation, ...Array.from({ length: 200 }, () => structuredClone(train.next()))]) {
    t.true(whole.includes(text([...batch.inputs!, batch.targets!.at(-1)!])))
  }
})

test('plain text is decoded alike wherever a line stands', async t => {
  const clean = 'The parcel left the depot.\n'.repeat(3000)
  const describe = async (content: string | Uint8Array) => (await openFiles(fileWith('a.txt', content))).describe()
  for (const content of [`Done.\r\n${clean}`, `${clean}Done.\r\n`])
    t.like(await describe(content), { tokens: clean.length + 'Done.\n'.length })
  await t.throwsAsync(describe(Buffer.from(`${clean}déjà\n`, 'latin1')), {
    code: 'DATA_INVALID',
    message: /invalid UTF-8 in line 3001,/,
  })
})

test('any split covers each token once, and no window spans two chunks', t => {
  const property = fc.property(
    fc.integer({ min: 1, max: 40 }),
    fc.integer({ min: 1, max: 8 }),
    fc.nat(5000),
    (context, partitions, more) => {
      const total = 10 * (context + 1) + more
      const split = splitText([total], 'iid', {
        random: random(more),
        partitions,
        validation: 0.1,
        window: context + 1,
      })
      const parts = [split.validation, ...split.partitions]
      const ordered = parts.flat().toSorted((a, b) => a.start - b.start)
      t.deepEqual(
        [...ordered.map(({ start }) => start), total],
        [0, ...ordered.map(({ start, length }) => start + length)],
      )
      const tokens = {
        length: total,
        read: (at: number, into: Int32Array) => into.set(into.map((_, i) => at + i)),
        close() {},
      }
      for (const segments of parts) {
        const examples = textExamples({ tokens, segments }, { context })
        const batches = [
          ...evenTextBatches({ tokens, segments }, { batchSize: 1, context }, 30),
          examples.batch([examples.count - 1]),
        ]
        t.true(
          batches.every(({ inputs, targets }) =>
            segments.some(({ start, length }) => start <= inputs![0]! && targets!.at(-1)! < start + length),
          ),
        )
      }
    },
  )
  fc.assert(property, { seed: 3, numRuns: 200, endOnFailure: true })
})

test('twelve documents give the same tokens in any format, each with the end token', async t => {
  const open = (name: string) =>
    openFiles(`text/documents${name}`, { tokenizer: { kind: 'gpt2' } }, { ...short, batchSize: 20 })
  const expected = (await open('')).train.next()
  t.true(expected.targets!.includes(50_256))
  for (const name of ['', '.jsonl', '.jsonl.gz', '.jsonl.zst', '.parquet', '.csv']) {
    const data = await open(name)
    t.like(data.describe(), { documents: 12, bytes: 1220, tokens: 314 + 12 }, name)
    t.deepEqual(data.train.next(), expected, name)
    t.regex(data.warnings!.join('\n'), /^(Only the text is read, not id: .*)?$/, name)
  }
})

test('binary files in a folder are skipped and named, and refused if there is nothing else', async t => {
  const data = await openFiles('mixed', {}, short)
  t.like(data.describe(), { documents: 1 })
  t.regex(data.warnings!.join(), /^Skipped 3 files \(binary\): .*Thumbs\.db, .*photo\.png, .*timetable\.pdf$/)
  await t.throwsAsync(openFiles('images'), { code: 'DATA_INVALID' })
})

test('links are followed, and copies, loops and empty files are reported', async t => {
  const folder = folderWith({ 'texts/empty.txt': '' })
  for (const copy of ['real/sub/a', 'real/sub/b'])
    cpSync(join(inputs, 'text/documents'), join(folder, copy), { recursive: true })
  for (const [target, name] of [
    ['../real', 'link'],
    ['loop', 'loop'],
    ['.', 'self'],
    ['../real/sub/a/01.txt', 'z.txt'],
  ])
    symlinkSync(target!, join(folder, 'texts', name!))
  const [data, clean] = await Promise.all(
    [join(folder, 'texts'), 'text/documents'].map(path => openFiles(path, { partition: 'document' }, short)),
  )
  t.deepEqual([data!.validation, data!.train.next()], [clean!.validation, clean!.train.next()])
  t.regex(
    data!.warnings!.join('\n'),
    /2 files \(reached twice.*\n.*\(empty\).*\n.*\(broken link\).*\nSkipped 12 duplicate documents/,
  )
})

test('with a validation file, all other text is trained on', async t => {
  const folder = folderWith({
    'train.txt': 'a'.repeat(300),
    'copy.txt': 'b'.repeat(40),
    'validation.txt': 'b'.repeat(40),
  })
  const data = await openFiles(folder, {}, { ...short, validationPaths: [join(folder, 'validation.txt')] })
  t.like(data.describe(), { trainTokens: 300, validationTokens: 40 })
  t.is(data.skipped, 1)
  t.regex(text(data.validation[0]!.inputs!), /^b+$/)
})

test('a label column that is not trained on is pointed out, and data.format reads a table as text', async t => {
  const content = `text,category\n${'a'.repeat(300)},b\n`
  const path = fileWith('a.csv', content)
  t.regex((await openFiles(path, {}, short)).warnings!.join(), /not category.*data\.fields/)
  t.like((await openFiles(path, { format: 'text' }, short)).describe(), { tokens: content.length })
})
