import { readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import test from 'ava'
import { fileWith, folderWith, jsonl } from '../support/data-files.ts'
import { murmurInProcess } from '../support/murmur-in-process.ts'

const RUN = 'model: {layers: 1, width: 8, heads: 2, context: 8}\ndata: {partitions: 1}\nsteps: 1000000\n'
const CPU = ['--backend', 'cpu', '--threads', '1', '--json']
const LINES = Array.from({ length: 200 }, (_, i) => `Box ${i} has left the depot, writes ann@example.org.`)

/** Trains for a while, and returns the run's id. */
async function interrupted(...args: string[]): Promise<string> {
  const command = murmurInProcess(...args)
  await Promise.race([command.printed(/"type":"step"/), command.ended])
  return JSON.parse((await command.stop()).stdout.split('\n')[0]!).run
}

/** Begins a run, and gives it the data record of a release with other rules for reading. */
async function begun(data: string): Promise<{ train: string[]; id: string; record: string }> {
  const directory = folderWith({})
  const train = ['train', fileWith('run.yaml', RUN), '-d', directory, '--data', data, ...CPU]
  const id = await interrupted(...train, '--redact')
  const record = join(directory, 'own-data.json')
  const today = JSON.parse(readFileSync(record, 'utf8'))
  writeFileSync(record, JSON.stringify({ ...today, version: 4, reading: { ...today.reading, reader: 5 } }))
  return { train, id, record }
}

test.serial('a run whose records were read by other rules asks once, and keeps its id and redaction', async t => {
  const { train, id, record } = await begun(fileWith('a.jsonl', jsonl(LINES.map(text => ({ text })))))
  for (const start of ['first', 'second'])
    await t.throwsAsync(interrupted(...train), { code: 'ANSWER_NEEDED', message: /murmur data .*--migrate$/ }, start)
  await t.throwsAsync(interrupted(...train, '--steps', '2000000'), { code: 'ANSWER_NEEDED' })
  const { stderr } = await murmurInProcess('evaluate', dirname(record), '--backend', 'cpu').ended
  t.regex(stderr, /may have trained on what is now held out/)
  t.is(await interrupted(...train, '--migrate'), id)
  t.is(await interrupted(...train), id)
  t.like(JSON.parse(readFileSync(record, 'utf8')), { reading: { redaction: { replace: true } } })
})

test.serial('a run on examples asks once if they now give other tokens, and otherwise not at all', async t => {
  for (const loss of [false, 0]) {
    const answers = [{ content: 'No', loss }, { content: 'Yes' }].map(each => ({ role: 'assistant', ...each }))
    const records = [1, 2, 3, 4].map(i => ({
      messages: answers.flatMap(each => [{ role: 'user', content: `${i}` }, each]),
    }))
    const [directory, run] = [folderWith({}), fileWith('run.yaml', RUN.replace('context: 8', 'context: 16'))]
    const train = ['train', run, '-d', directory, '--data', fileWith('a.jsonl', jsonl(records)), ...CPU]
    const id = await interrupted(...train)
    const record = join(directory, 'own-data.json')
    writeFileSync(record, JSON.stringify({ ...JSON.parse(readFileSync(record, 'utf8')), version: 5 }))
    if (loss === 0) {
      await t.throwsAsync(interrupted(...train), { code: 'ANSWER_NEEDED', message: /other tokens.*--migrate$/ })
      await interrupted(...train, '--migrate')
    }
    t.is(await interrupted(...train), id)
  }
})

test.serial('an extension that the user has agreed to is not asked about again', async t => {
  const { train, id } = await begun(fileWith('a.jsonl', jsonl(LINES.map(text => ({ text })))))
  const extension = await interrupted(...train, '--steps', '2000000', '--migrate')
  t.not(extension, id)
  t.is(await interrupted(...train, '--steps', '2000000'), extension)
})

test.serial('a run on plain text goes on without a question', async t => {
  const { train, id } = await begun(fileWith('a.txt', LINES.join('\n')))
  t.is(await interrupted(...train), id)
})
