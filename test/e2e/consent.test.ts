import { cpSync, existsSync, globSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { readSharing } from '../../src/run/checkpoint/sharing.ts'
import { folderWith, inputs, jsonl } from '../support/data-files.ts'
import { murmurInProcess } from '../support/murmur-in-process.ts'
import { tinyText } from '../support/tiny-text.ts'

const RUN = ['--set', 'model={layers: 1, width: 8, heads: 1, context: 8}', '--steps', '2', '-d', 'a']
const CPU = ['--backend', 'cpu', '--threads', '1']
const PEER = [...CPU, '--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--linger', '0', '--wait-for', '1']
const MAILS = 'Write to ann@example.org. '.repeat(100)

const murmur = (...args: string[]) => murmurInProcess(...args).ended
const train = (...args: string[]) => murmur('train', ...RUN, ...CPU, ...args)
const start = (...args: string[]) => murmur('start', ...RUN, ...PEER, ...args)
const invite = (...args: string[]) => murmur('invite', ...RUN, '--address', '127.0.0.1:1', ...args)
const asks = (message: RegExp) => ({ code: 'ANSWER_NEEDED', message })

function enter(): void {
  process.chdir(folderWith({ 'in/x.txt': tinyText(2000), 'y.txt': 'Order 12345678 has left. '.repeat(100) }))
  process.env.XDG_CACHE_HOME = join(process.cwd(), 'cache')
}

test.serial('a model goes to a wider audience only after an answer, which is remembered', async t => {
  enter()
  const data = ['--data', 'in/x.txt']
  await train(...data)
  for (const more of [
    ['--steps', '3'],
    ['--round', '2'],
    ['--round', 'next'],
  ])
    for (const command of [start, invite])
      await t.throwsAsync(
        command(...data, ...more),
        asks(/trained alone.*add --start-over; if not, add --share-model$/),
      )
  t.deepEqual(['a-2', 'a/rounds', 'a/run.key'].filter(existsSync), [])
  await start(...data, '--steps', '3', '--share-model')
  t.is(await readSharing('a/rounds/1'), 'invited')
  await start(...data, '--steps', '4')
  await t.throwsAsync(start(...data, '--round', '3', '--public'), asks(/private run.*Anyone/))
  await train(...data, '--round', '3')
  await t.throwsAsync(start(...data, '--round', '4'), asks(/trained alone/))
})

test.serial('a model that has trained alone on the shipped text has nothing to hide', async t => {
  enter()
  await train()
  await t.notThrowsAsync(invite())
})

test.serial('the audience of a directory without a record follows from its other files', async t => {
  enter()
  cpSync(join(inputs, '../stored/54f69a79'), '.', { recursive: true })
  t.deepEqual(await Promise.all(['table', 'private'].map(readSharing)), ['nobody', 'invited'])
  rmSync('private/run.key')
  t.is(await readSharing('private'), 'anyone')
})

test.serial('new files begin a round unasked only beside an earlier one', async t => {
  enter()
  await train('--data', 'in/x.txt')
  await t.throwsAsync(start('--data', 'y.txt'), asks(/add --round 2; if not, add --directory a-y$/))
  writeFileSync('in/z.txt', '0123456789'.repeat(100))
  t.regex((await train('--data', 'in')).stderr, /Round 2 begins/)
  t.regex((await train('--data', 'in', 'y.txt')).stderr, /Round 3 begins/)
  await t.throwsAsync(train('--data', 'y.txt', '-d', 'a', '--seed', '1'), { code: 'RUN_MISMATCH' })
})

test.serial('a site whose data was clean is asked when it no longer is, and only once', async t => {
  enter()
  await start('--data', 'y.txt')
  writeFileSync('y.txt', MAILS)
  await t.throwsAsync(start('--data', 'y.txt'), asks(/100 e-mail addresses.*add --redact; if not, add --no-redact$/))
  t.false(existsSync('a/rounds'))
  await start('--data', 'y.txt', '--no-redact')
  await t.notThrowsAsync(invite('--data', 'y.txt', '--round', '3'))
  t.false(readFileSync('a/consent.json', 'utf8').includes('ann@'))

  writeFileSync('in/z.txt', `${MAILS}\nHis password is Summer2003`)
  const more = ['--data', 'y.txt', 'in/z.txt', '--round', '3']
  for (const command of [start, invite])
    await t.throwsAsync(command(...more), asks(/new personal details: 1 password or PIN \(first: \S+z.txt, line 2\)\./))
  writeFileSync('rules.yaml', 'keepKinds: [password]')
  await start('--data', 'y.txt', '--round', '3', '--no-redact', '--redact-rules', 'rules.yaml')
  await t.notThrowsAsync(invite(...more.with(-1, '4')))
})

test.serial('details in settings are asked about together with all else, and once', async t => {
  enter()
  writeFileSync('y.txt', MAILS)
  await train('--data', 'y.txt', '--no-redact', '-d', 'private')
  const flags = ['--data', 'y.txt', '--set', 'data.system=Ask bo@example.org']
  await t.throwsAsync(
    start(...flags, '--weights', 'private'),
    asks(/--no-redact\. .*first: data.system.*--share-settings\. The model in private.*--share-model$/),
  )
  await t.throwsAsync(start(...flags, '--redact'), asks(/^The run's settings.*--share-settings$/))
  t.false(existsSync('a/run.yaml'))
  await invite(...flags, '--redact', '--share-settings')
  await t.notThrowsAsync(start(...flags))
})

test.serial('a private model is recognised in every form in which it comes back', async t => {
  enter()
  await train('--data', 'in/x.txt', '-d', 'private')
  await murmur('export', 'private', '--gguf', 'm.gguf', '--huggingface', 'hf')
  await murmur('quantize', 'hf', '-o', 'small.gguf')
  await murmur('snapshot', 'private', '-d', 'saved')
  const [checkpoint] = globSync('private/checkpoints/checkpoint-*.safetensors')
  cpSync(checkpoint!, 'copy.safetensors')
  const question = asks(/trained alone.*--share-model$/)
  for (const weights of ['private', checkpoint!, 'copy.safetensors', 'm.gguf', 'hf', 'small.gguf', 'saved'])
    await t.throwsAsync(start('--weights', weights), question, weights)
  for (const frozen of ['--base=hf', '--set=teacher=m.gguf'])
    await t.throwsAsync(murmur('start', frozen, '--steps=1', '-d', 'b', ...PEER), question, frozen)
  await t.throwsAsync(start('--data', 'in/x.txt', '-d', 'saved', '--round', '2'), question)

  await start('--weights', 'private', '--share-model')
  await start('--weights', 'private', '--round', '2')
  await murmur('export', 'a', '--gguf', 'shared.gguf')
  await start('--weights', 'shared.gguf', '-d', 'c')
  await t.throwsAsync(start('--weights', 'shared.gguf', '-d', 'd', '--public'), asks(/private run.*Anyone/))
})

test.serial('a site is asked when it enrols, but a restarted service goes on to wait', async t => {
  enter()
  await invite()
  const invitation = (await murmur('invite', 'a', '--stay', '--address', '127.0.0.1:1')).stdout.trim()
  const stay = (data: string) => murmurInProcess('join', invitation, '--stay', '-d', 'b', '--data', data, ...PEER)
  writeFileSync('mails.jsonl', jsonl([{ prompt: 'Who?', completion: 'ann@example.org' }]))
  await t.throwsAsync(stay('mails.jsonl').printed(/Waiting/), asks(/1 e-mail address /))
  t.false(existsSync('b/enrolment.json'))
  for (const data of ['y.txt', 'mails.jsonl']) {
    const service = stay(data)
    await service.printed(/Waiting for the next round/)
    await service.stop()
  }
})
