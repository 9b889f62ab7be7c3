import { join } from 'node:path'
import test from 'ava'
import type { TextConfig } from '../../../../../src/compute/data/text-data.ts'
import { storedRuns } from '../../../../../src/run/checkpoint/successor.ts'
import { confirmData } from '../../../../../src/run/opening/confirm-data.ts'
import { identifyFiles } from '../../../../../src/run/opening/identify-files.ts'
import { type OwnData, settleRun } from '../../../../../src/run/opening/settle-run.ts'
import { commentedSpecification } from '../../../../../src/run/specification/documents.ts'
import { parseSpecification } from '../../../../../src/run/specification/parse.ts'
import { fileWith, folderWith, inputs, jsonl, openFiles } from '../../../../support/data-files.ts'
import { murmurInProcess } from '../../../../support/murmur-in-process.ts'
import { tokenFolder } from '../../../../support/token-folders.ts'

process.env.XDG_CACHE_HOME = folderWith({})

const { signal } = new AbortController()
const rows = (count: number, length: number, completion = 'yes') =>
  Array.from({ length: count }, (_, i) => ({ prompt: `${i} ${'x'.repeat(length)}`, completion }))

test('only a corpus that peers share is cut into partitions', async t => {
  const partitions = async (yaml: string, own: OwnData = {}) =>
    (await settleRun(parseSpecification(yaml), own)).data.partitions
  const mine = { data: ['mine.txt'] }
  t.is(await partitions('', mine), 1)
  t.is(await partitions(commentedSpecification(parseSpecification('')), mine), 1)
  t.is(await partitions('data: {paths: mine.txt}'), 1)
  t.is(await partitions('model: {kind: cnn}\ndata: {kind: images, images: a.idx, labels: b.idx}'), 1)
  t.is(await partitions('', { isAlone: true }), 1)
  t.is(await partitions(''), 4)
  t.is(await partitions('', { isAlone: true, partition: 2 }), 4)
  t.is(await partitions('data: {partitions: 4}', mine), 4)
  t.is(await partitions('data: {partition: dirichlet}', mine), 4)
})

test('with a budget of tokens, the rate follows the partitions that the run ends up with', async t => {
  const { optimizer } = await settleRun(parseSpecification('tokens: 2M'), { data: ['mine.txt'] })
  t.deepEqual(optimizer, parseSpecification('tokens: 2M\ndata: {partitions: 1}').optimizer)
})

test('the context fits the longest example that base and memory allow', async t => {
  const base = await tokenFolder({}, { max_position_embeddings: 8000 })
  const contextOf = async (lengths: number[], own: OwnData = {}) => {
    const data = [fileWith('a.jsonl', jsonl(lengths.flatMap(length => rows(2, length))))]
    const run = parseSpecification(JSON.stringify({ base, steps: 1 }), { data })
    const { model } = await identifyFiles(run, '.', signal, { data, compute: { memory: 16e9 }, ...own })
    return 'context' in model && model.context
  }
  t.is(await contextOf([10]), 2048)
  t.is(await contextOf([10, 3000, 9000]), 4096)
  t.is(await contextOf([5000]), 8000)
  t.is(await contextOf([3000, 5000], { compute: { memory: 4e9 } }), 4096)
  t.is(await contextOf([3000], { runKey: 'shared' }), 2048)
  t.is(await contextOf([3000], { privacy: { epsilon: 8 } }), 2048)
})

/** Returns the question about a folder of these files, for a context of 100 bytes. */
async function questionAbout(files: Record<string, string | Uint8Array>, settings: Partial<TextConfig> = {}) {
  const data = await openFiles(folderWith(files), settings, { context: 100 })
  data.train.close()
  try {
    confirmData(data, settings)
    return 'none'
  } catch (error) {
    return (error as Error).message
  }
}

test('losing more than a few examples, a class or a file is a question, which its flag answers', async t => {
  const short = rows(100, 5)
  const beside = (more: object[]) => ({ 'a.jsonl': jsonl([...short, ...more]) })
  t.is(await questionAbout({ ...beside(rows(5, 200)), 'README.md': 'About', 'info.json': '{"a": 1}' }), 'none')
  for (const [files, expected] of [
    [beside(rows(6, 200)), /lose 6 of this site's 106 .*model\.context=.*maxSkipped=0\.06$/],
    [beside(rows(6, 5, '')), /lose 6 of/],
    [beside(rows(2, 200, 'no')), /Nothing would be left of the class in .*line 101/],
    [{ ...beside([]), 'b.jsonl': jsonl(rows(1, 200)) }, /Nothing would be left of .*b\.jsonl/],
    [{ ...beside([]), 'b.csv': 'ask,reply\na,b\n' }, /Nothing would be left of .*b\.csv/],
    [{ 'a.txt': 'Some words. '.repeat(500), 'b.pdf': new Uint8Array(9) }, /Nothing would be left of .*b\.pdf/],
  ] as const) {
    const question = await questionAbout(files)
    t.regex(question, expected)
    t.is(await questionAbout(files, { maxSkipped: Number(question.split('=').at(-1)) }), 'none')
  }
  t.regex(await questionAbout(beside(rows(30, 200)), { maxSkipped: 0.06 }), /lose 30 of/)
})

test('hidden rows are a question, whose answer the directory remembers and no other site gets', async t => {
  const base = await tokenFolder()
  const examplesWith = async (answer: string): Promise<number> => {
    const directory = folderWith({})
    const data = ['--base', base, '--data', join(inputs, 'meaning/filtered.xlsx')]
    const train = (...more: string[]) =>
      murmurInProcess('train', ...data, '--steps', '1', '--threads', '1', '-d', directory, ...more).ended
    await t.throwsAsync(train(), { code: 'ANSWER_NEEDED', message: /hides 6 rows.*hiddenRows=skip.*hiddenRows=read/ })
    const { stdout, stderr } = await train('--set', `data.hiddenRows=${answer}`)
    t.notRegex(stdout + stderr, /hidden row/)
    await train('--round', '2')
    t.false((await storedRuns(directory)).some(run => 'hiddenRows' in run.data))
    return Number(/(\d+) examples? \(/.exec(stdout + stderr)![1])
  }
  t.is((await examplesWith('read')) - (await examplesWith('skip')), 6)
})

test('a later round with longer examples asks, and takes the context that it names', async t => {
  const [base, directory] = [await tokenFolder(), folderWith({})]
  const train = (length: number, ...more: string[]) => {
    const data = fileWith('a.jsonl', jsonl([...rows(10, 1), ...rows(10, length)]))
    const flags = ['--base', base, '--data', data, '--steps', '1', '--threads', '1', '-d', directory]
    return murmurInProcess('train', ...flags, ...more).ended
  }
  await train(2, '--set', 'model.context=64')
  const next = ['--round', '2', '--set']
  await t.throwsAsync(train(90, ...next, 'model.context=64'), { code: 'ANSWER_NEEDED', message: /lose 10 of/ })
  await train(90, ...next, 'model.context=200')
  t.like((await storedRuns(directory)).at(-1), { round: 2, model: { context: 200 } })
})
