import { chmodSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { gzipSync } from 'node:zlib'
import test from 'ava'
import { Redactor } from '../../../../src/compute/data/personal/redactor.ts'
import type { DataReport } from '../../../../src/tasks/data/data-report.ts'
import { fileWith, folderWith, inputs, jsonl } from '../../../support/data-files.ts'
import { murmurInProcess } from '../../../support/murmur-in-process.ts'

process.env.XDG_CACHE_HOME = folderWith({})

const MAIL = 'ann@example.org'
const result = async (...args: string[]) => JSON.parse((await murmurInProcess(...args, '--json').ended).stdout)
const preview = (...args: string[]): Promise<DataReport> => result('data', ...args)
const textOf = ({ samples }: DataReport): string =>
  samples.flatMap(({ spans }) => spans.map(({ text }) => text)).join('')
const chat = (...contents: unknown[]) => contents.map((content, i) => ({ role: i % 2 ? 'assistant' : 'user', content }))

test.serial('every layout is counted, and trained on with placeholders', async t => {
  const records = [
    { messages: [{ role: 'system', content: MAIL }, ...chat([{ type: 'text', text: MAIL }], 'ok')] },
    { conversations: ['human', 'gpt'].map(from => ({ from, value: MAIL })) },
    { instruction: 'a', input: MAIL, output: 'b', history: [['c', MAIL]] },
    { prompt: MAIL, chosen: chat(MAIL, MAIL), rejected: 'never read: bo@example.org' },
    { prompt: MAIL, completion: { to: MAIL } },
    { text: `${MAIL} ${MAIL}` },
  ]
  for (const path of [
    ...records.map(record => fileWith('a.jsonl', jsonl([record]))),
    fileWith('a.csv', `prompt,completion,unread\n${MAIL},${MAIL},bo@example.org\n`),
    fileWith('a.txt', `${MAIL}\n${MAIL}`),
    fileWith('a.txt.gz', gzipSync(`${MAIL}\n${MAIL}`)),
  ]) {
    const written = readFileSync(path)
    const [plain, redacted] = [await preview(path), await preview(path, '--redact')]
    t.like(plain.personalDetails, { found: [{ kind: 'mail', count: 2 }], replaced: false })
    t.deepEqual(redacted.personalDetails, { ...plain.personalDetails, replaced: true })
    t.deepEqual(
      [plain, redacted].map(({ warnings }) => /personal details/.test(warnings.join())),
      [true, false],
    )
    t.true(textOf(plain).includes(MAIL))
    t.is(textOf(redacted), textOf(plain).replaceAll(MAIL, '[mail]'))
    t.deepEqual(readFileSync(path), written)
  }
})

test.serial('tools, calls, their results and reasoning are covered, and JSON stays valid', async t => {
  const call = {
    id: 'call_12345678',
    function: { name: 'pay', arguments: `{"account": 12345678901234567891, "${MAIL}": [4.50]}` },
  }
  const messages = [
    ...chat('Pay.'),
    { role: 'assistant', tool_calls: [call], reasoning_content: MAIL },
    { role: 'tool', tool_call_id: call.id, content: { phone: 2135550142, ok: [true] } },
    { role: 'assistant', content: 'Done.' },
  ]
  const path = fileWith('a.jsonl', jsonl([{ messages, tools: [{ name: 'pay', description: MAIL }] }]))
  const report = await preview(path, '--redact')
  t.deepEqual(
    report.personalDetails.found.map(({ kind, count }) => `${count} ${kind}`),
    ['3 mail', '1 account', '1 phone'],
  )
  t.true(textOf(report).includes('{"account": "[account]", "[mail]": [4.50]}'), textOf(report))
  t.true(textOf(report).includes('{"phone": "[phone]", "ok": [true]}'))
  t.false(textOf(report).includes(MAIL))
})

test.serial('a report names the lines of training and validation files, and no value', async t => {
  const rows = `prompt,completion\na,no\n${`a,${MAIL}\n`.repeat(3)}`
  const folder = folderWith({ 'train.csv': rows, 'validation.csv': `prompt,completion\n${MAIL},b\n` })
  const report = await preview(folder, '--show', '0')
  const places = ['train.csv, line 3', 'train.csv, line 4', 'train.csv, line 5', 'validation.csv, line 2']
  t.deepEqual(
    report.personalDetails.found[0]!.places,
    places.map(place => join(folder, place)),
  )
  t.regex(report.warnings.join(), /different answers.*\[mail\]/)
  t.false(JSON.stringify(report).includes(MAIL))
})

test.serial('prose and arithmetic get no warning', async t => {
  t.deepEqual((await preview(join(inputs, 'meaning/lists.csv'))).personalDetails.found, [])
  const sums = fileWith('a.txt', 'On 2026-01-02, 2500-1200 = 1300 and 1/3 = 0.3333333. The account holds $1000000.')
  t.deepEqual((await preview(sums)).warnings, [])
})

test.serial('no detail is lost at the border of two pieces of a long file', async t => {
  const redactor = await Redactor.open({ replace: true })
  for (const gap of ['\n', ' or ']) {
    const text = `4111 1111 1111 1111${gap}`.repeat(15_000)
    const lines: unknown[] = []
    const pieces = redactor.pieces(ReadableStream.from(text.match(/.{1,999}/gs)!), ({ line }) => lines.push(line))
    t.true((await Array.fromAsync(pieces)).join('') === `[card]${gap}`.repeat(15_000))
    t.is(lines.at(-1), gap === '\n' ? 15_000 : 1)
  }
})

test.serial("a site's names, patterns and exemptions apply, also after an edit", async t => {
  const path = fileWith('a.txt', 'Ugo\nMockford (K-123) told John Smith, on 08005550100 or 08005550101.')
  const rules = fileWith('rules.yaml', "patterns: {customer: 'K-\\d+|'}\nkeep: [08005550100]")
  const flags = ['--redact-rules', rules, '--redact-names', fileWith('names.txt', '\ufeff"ugo mockford",\r\n\r\n')]
  t.is(textOf(await preview(path, ...flags)), '[name] ([customer]) told John Smith, on 08005550100 or [number].')
  writeFileSync(rules, 'findNames: true')
  t.is(textOf(await preview(path, ...flags)), '[name] (K-123) told [name], on [number] or [number].')
  for (const faulty of ['patterns: {a: "("}', 'kep: [a]', 'keep: [', 'keep: [*a]', 'keepKinds: [all]']) {
    writeFileSync(rules, faulty)
    await t.throwsAsync(preview(path, ...flags), { code: 'USAGE', message: /rules\.yaml: / })
  }
})

test.serial('cached copies are closed to others, listed, and removed after their source is gone', async t => {
  process.env.XDG_CACHE_HOME = folderWith({ 'murmuration/tokens/earlier.tokens': 'of an earlier release' })
  const { directory } = await result('cache')
  chmodSync(directory, 0o755)
  const [gone, other] = ['a', 'b'].map(text => fileWith('a.jsonl', jsonl([{ text }]))) as [string, string]
  for (const args of [[gone], [gone, '--redact'], [other]]) await preview(...args)
  t.is((await result('cache')).copies.length, 4)
  rmSync(gone)
  t.is((await result('cache', dirname(gone), '--remove')).copies.length, 3)
  const { copies } = await result('cache')
  t.deepEqual([copies[0].sources, readdirSync(directory).length], [[other], 1])
  if (process.platform !== 'win32')
    t.deepEqual(
      [directory, copies[0].path].map(path => statSync(path).mode & 0o777),
      [0o700, 0o600],
    )
})

test.serial('names and rules that would match nothing are refused with their cause', async t => {
  for (const [flag, content, message] of [
    ['names', 'Lee, Ann\nJürgen;Müller', /own: line 2 has several columns/],
    ['names', Buffer.from('Jürgen', 'latin1'), /own: invalid UTF-8/],
    ['rules', 'patterns:\n  customer: ‘K-1’', /line 2 has curly quotes/],
    ['rules', "patterns:\n\tcustomer: 'K-1'", /line 2 has a tab/],
    ['rules', "patterns:\n  customer:\u00a0'K-1'", /line 2 has a no-break space/],
    ['rules', "patterns:\n  customer: 'K\u2011\\d'", /patterns.customer: has an invisible character or a typographic/],
    ['rules', "patterns:\n  customer: 'K-\u200b\\d'", /patterns.customer: has an invisible character/],
  ] as const)
    await t.throwsAsync(preview(fileWith('a.txt', 'a'), `--redact-${flag}`, fileWith('own', content)), {
      code: 'USAGE',
      message,
    })
})

test.serial('a space in a pattern matches every kind of space, whichever kind it is itself', async t => {
  const path = fileWith('a.txt', 'K 1, K\u00a02, K\u202f3, K_4')
  const redacted = async (pattern: string) =>
    textOf(await preview(path, '--redact-rules', fileWith('rules.yaml', `patterns:\n  id: '${pattern}'`)))
  for (const pattern of ['K \\d', 'K\u00a0\\d', 'K[-\u202f]+\\d', '😀?K [ -~]'])
    t.is(await redacted(pattern), '[id], [id], [id], K_4', pattern)
  t.is(await redacted('K\\u00a0\\d'), 'K 1, [id], K\u202f3, K_4')
})

test.serial('a preview says how many answers hold placeholders, and how to keep them out', async t => {
  const path = fileWith('a.csv', `prompt,completion\n7310245,7310245 or 7310246\n${MAIL},get 8841907\n5512908,no\n`)
  const shown = async (...flags: string[]) => (await murmurInProcess('data', path, ...flags).ended).stdout
  t.regex(await shown('--redact'), /\n2 answers hold \[number\]\. .*keepKinds: \[number\]/)
  t.notRegex(await shown(), /answers hold/)
  t.notRegex(await shown('--redact-rules', fileWith('rules.yaml', 'keepKinds: [number]')), /answers? hold/)
})

test.serial('an empty list of names is named, and names are found in compact JSON', async t => {
  const flags = [
    '--redact-names',
    fileWith('empty.txt', '\n'),
    '--redact-rules',
    fileWith('rules.yaml', 'findNames: true'),
  ]
  const report = await preview(fileWith('a.txt', 'See {"name":"John Doe","to":["Mary Smith"]}'), ...flags)
  t.regex(report.warnings.join(), /empty\.txt lists no names/)
  t.is(textOf(report), 'See {"name":"[name]","to":["[name]"]}')
})
