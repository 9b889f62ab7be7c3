import { homedir } from 'node:os'
import { join, relative } from 'node:path'
import test from 'ava'
import { readIdx } from '../../../../src/compute/data/images/idx.ts'
import { readTokenizer, tokenizerPath } from '../../../../src/compute/data/tokenizers/read-tokenizer.ts'
import { loadExperiment } from '../../../../src/experiment/specification/load-experiment.ts'
import { readJson } from '../../../../src/pretrained/huggingface/read-json.ts'
import { locateModel } from '../../../../src/pretrained/locate-model.ts'
import { isInvitation, parseInvitation } from '../../../../src/run/access/invitation.ts'
import { loadSpecification } from '../../../../src/run/specification/load.ts'
import { locateFiles } from '../../../../src/run/specification/locate-files.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { fileWith, folderWith } from '../../../support/data-files.ts'

const utf16 = (text: string): Buffer => Buffer.from(text.replaceAll('\n', '\r\n'), 'utf16le')
const experiment = (rest: string): string => `name: a\nbaseline: a\nmargin: 1\narms: [{name: a}, {name: b}]\n${rest}\n`
const quiet = { line: () => {}, warn: () => {} }

test('settings mean the same in every Unicode encoding, and another one is named', async t => {
  const run = 'seed: 1\nname: Größe\n'
  const marked = (text: string): string => `\ufeff${text}`
  for (const save of [marked, (text: string) => utf16(marked(text)), (text: string) => utf16(marked(text)).swap16()]) {
    t.deepEqual((await loadSpecification(fileWith('run.yaml', save(run)))).specification, parseSpecification(run))
    t.is((await loadExperiment(fileWith('e.yaml', save(experiment('question: Größe?'))))).question, 'Größe?')
    t.deepEqual(await readJson(folderWith({ 'config.json': save('{"a": "ö"}') }), 'config.json'), { a: 'ö' })
    t.is(new TextDecoder().decode(await readTokenizer(fileWith('tokenizer.json', save('{"ö": 1}')))), '{"ö": 1}')
  }
  await t.throwsAsync(loadSpecification(fileWith('run.yaml', Buffer.from(run, 'latin1'))), {
    message: /run\.yaml: invalid UTF-8 in line 2/,
  })
  await t.throwsAsync(loadSpecification(fileWith('run.yaml', utf16(run))), {
    message: /encoding .* byte order mark: save the file as UTF-8/,
  })
})

test('experiments refuse escapes, and state the rule for labels', async t => {
  const refused = (rest: string, message: RegExp) =>
    t.throwsAsync(loadExperiment(fileWith('e.yaml', experiment(rest))), { message })
  await refused('question: "a\\e[31m"', /`question` .* without control characters, got "a\\u001b/)
  await refused('question: a\ndescription: "a\\x9b"', /`description` .* without control characters/)
  await refused(
    'question: a\nconditions: {label: {"=2+2": {}}}',
    /name in `conditions.label` .* a letter or digit first.* got "=2\+2"/,
  )
})

test('a pasted invitation loses its wrapping', t => {
  const clean = `/ip4/192.0.2.1/tcp/1/p2p/12D3Koo#${'a'.repeat(32)}`
  const wrapped = ['\r\n  ', '\n> ', '\\\n', '\u200b'].map(gap => clean.replaceAll(/.{20}/g, `$&${gap}`))
  for (const text of [...wrapped, `'${clean}'`, `“${clean}”`, `\`${clean}\``, `<${clean}>`, `murmur join "${clean}"`]) {
    t.deepEqual(parseInvitation(text), parseInvitation(clean))
    t.true(isInvitation(text))
  }
})

test('one path stands for a list, and ~ for the home folder', async t => {
  t.deepEqual(parseSpecification('data: {paths: texts/}'), parseSpecification('data: {paths: [texts/]}'))
  t.is(tokenizerPath('~/t.json', '/else'), join(homedir(), 't.json'))
  t.is((await locateModel('~/model', { signal: AbortSignal.abort() }, '/else')).path, join(homedir(), 'model'))
  const labels = fileWith('labels', Uint8Array.of(0, 0, 8, 1, 0, 0, 0, 1, 7))
  t.deepEqual([...readIdx(`~/${relative(homedir(), labels)}`, 1, '/else').values], [7])
})

test('a path is looked up in the working directory, then beside run.yaml', t => {
  const folder = folderWith({ 'texts/a.txt': 'a', 'mine/a.txt': 'a', 'm.gguf': 'a' })
  const path = join(folder, 'run.yaml')
  const given = parseSpecification('teacher: m.gguf\ndata: {paths: [texts, mine/*.txt, nowhere]}')
  const warnings: string[] = []
  const model = { file: join(folder, 'm.gguf') }
  t.like(locateFiles(given, { path }, { ...quiet, warn: line => warnings.push(line) }), {
    teacher: model,
    data: { paths: ['texts', join(folder, 'mine/*.txt'), 'nowhere'], tokenizer: model },
  })
  t.regex(warnings.join('\n'), /^texts is both in the working directory and beside .*$/)
  const overrides = [{ key: 'teacher', value: 'm.gguf', from: '--set' }]
  t.is(locateFiles(given, { path, overrides }, quiet).teacher?.file, 'm.gguf')
})

test("the run.yaml of a snapshot, which is a peer's, opens no files", async t => {
  const text = 'data: {paths: secret.txt}'
  const path = join(
    folderWith({ 'run.yaml': text, 'secret.txt': 'a', 'checkpoints/checkpoint-1.safetensors': 'a' }),
    'run.yaml',
  )
  await t.throwsAsync(loadSpecification(path), { message: /may come from another peer/ })
  t.like(locateFiles(parseSpecification(text), { path }, quiet).data, { paths: ['secret.txt'] })
})
