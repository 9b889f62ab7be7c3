import { readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { readPersonalDetails } from '../../src/run/own-data/details-record.ts'
import { fileWith, folderWith, jsonl } from '../support/data-files.ts'
import { murmurInProcess } from '../support/murmur-in-process.ts'
import { tinyModelFolder } from '../support/tiny-model-folder.ts'

process.env.XDG_CACHE_HOME = folderWith({})

const MAIL = 'jo@ex.uk'
const CPU = ['--backend', 'cpu', '--threads', '1']
const PEER = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--linger', '0']
const TINY = ['--set', 'model={layers: 1, width: 32, heads: 2, context: 24}', '--batch', '4']

const murmur = (...args: string[]) => murmurInProcess(...args, ...CPU).ended
const notes = (word: string): string => fileWith('a.txt', `Ugo ${word} ${MAIL}\n`.repeat(300))
const filesWith = (text: string, run: string): string[] =>
  readdirSync(run, { recursive: true, withFileTypes: true })
    .filter(file => file.isFile() && readFileSync(join(file.parentPath, file.name)).includes(text))
    .map(({ name }) => name)

test.serial('a fine-tuning repeats a detail and counts it; with --redact it does none of that', async t => {
  const base = await tinyModelFolder(t)
  const train = async (more: object, ...flags: string[]) => {
    const rows = Array.from({ length: 40 }, (_, n) => ({ prompt: `box ${n}`, completion: MAIL, ...more }))
    const [data, run] = [fileWith('a.jsonl', jsonl(rows)), folderWith({})]
    const { stdout, stderr } = await murmur(
      'train',
      '--base',
      base,
      '--data',
      data,
      '--steps=100',
      '--learning-rate=0.02',
      '-d',
      run,
      ...flags,
    )
    t.false((stdout + stderr).includes(MAIL))
    t.deepEqual(filesWith(MAIL, run), [])
    const answer = (await murmur('generate', run, '--chat', '--prompt=box 7', '--temperature=0')).stdout.trim()
    return { run, stderr, answer, ...(await readPersonalDetails(run)) }
  }
  const plain = await train({})
  t.regex(plain.stderr, /\ntraining\n.*completes 1 of 1/s)
  t.like(plain, { answer: MAIL, replaced: false, completed: { of: 1, model: 1, base: 0 } })

  const redacted = await train({ system: '030 901820' }, '--redact')
  t.regex(redacted.stderr, /\ntraining\n.*40 answers hold \[mail\]/s)
  t.like(redacted, {
    answers: { mail: 40 },
    answer: '[mail]',
    replaced: true,
    trainedUnredacted: false,
    completed: { of: 2, model: 0, base: 0 },
  })
  t.deepEqual(filesWith('[phone]', redacted.run), ['baseline.json'])
  const { stdout } = await murmur('evaluate', redacted.run, '--show=1')
  t.deepEqual([stdout.includes('[mail]'), stdout.includes(MAIL)], [true, false])
})

test.serial('the choice holds for later rounds and commands, and one that came late says so', async t => {
  const [run, names] = [folderWith({}), fileWith('names.txt', 'Ugo')]
  const flags = [...TINY, '--steps=2', '-d', run]
  const late = /Earlier steps trained without --redact/
  await murmur('train', ...flags, '--data', notes('is'))
  t.regex((await murmur('train', ...flags, '--data', notes('at'), '--round=2', '--redact-names', names)).stderr, late)
  flags.push('--data', notes('on'), '--round=3')
  t.regex((await murmur('train', ...flags)).stderr, /Replaced by placeholders: 300 names/)
  t.like(await readPersonalDetails(run), { replaced: true, trainedUnredacted: true, namesChecked: true })
  t.like(await readPersonalDetails(join(run, 'rounds/1')), { replaced: false })
  t.deepEqual(JSON.parse((await murmur('evaluate', run, '--personal-details', '--json')).stdout), {
    completed: { of: 2, model: 0, base: null },
  })
  rmSync(names)
  await t.throwsAsync(murmur('train', ...flags, '--redact'), { message: /read the names/ })
  await murmur('train', ...flags, '--no-redact')
  t.like(await readPersonalDetails(run), { replaced: false })
})

test.serial('only a model that descends from unredacted steps is said to hold the originals', async t => {
  const run = folderWith({})
  const flags = [...TINY, '--steps=2', '-d', run, '--data', notes('is')]
  const holdsOriginals = async (...more: string[]) => {
    await murmur('train', ...flags, ...more)
    return (await readPersonalDetails(run))?.trainedUnredacted
  }
  await murmur('train', ...flags)
  t.false(await holdsOriginals('--redact', '--start-over', '--learning-rate=0.001'))
  t.false(await holdsOriginals('--round=3', '--learning-rate=0.001'))
  t.true(await holdsOriginals('--round=4', '--weights', join(run, 'rounds/1')))
  t.false(await holdsOriginals('--round=5', '--weights', join(run, 'rounds/3')))
})

test.serial('each site is asked, and one that redacts cannot share its files', async t => {
  const [first, second] = [folderWith({}), folderWith({})]
  const start = ['start', ...TINY, '--data', notes('is'), '--wait-for=3', '-d', first, ...PEER]
  const question = { code: 'ANSWER_NEEDED', message: /300 e-mail addresses \(first: .*a\.txt, line 1\).*--no-redact$/ }
  await t.throwsAsync(murmur(...start), question)
  const founder = murmurInProcess(...start, '--no-redact', ...CPU)
  t.teardown(async () => void (await founder.stop()))
  const command = ['join', await founder.printed(/\/ip4\/[^'"]+#[^'"]+/), '--data', notes('at'), '-d', second, ...PEER]
  await t.throwsAsync(murmur(...command), question)
  const joiner = murmurInProcess(...command, '--redact', ...CPU)
  await joiner.printed(/Replaced by placeholders: 300 e-mail addresses/)
  await joiner.stop()
  t.deepEqual(filesWith('redaction', second), ['own-data.json', 'site.json'])
  await t.throwsAsync(murmur(...command, '--web=127.0.0.1:0', '--share-text'), { code: 'USAGE', message: /--redact/ })
})
