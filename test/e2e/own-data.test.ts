import { cpSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { folderWith, inputs } from '../support/data-files.ts'
import { murmurInProcess } from '../support/murmur-in-process.ts'
import { tinyText } from '../support/tiny-text.ts'

const STORED = join(inputs, '../stored')
const CPU = ['--backend', 'cpu', '--threads', '1']
const PEER = [...CPU, '--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--linger', '0']
const TINY = ['--set', 'model={layers: 1, width: 16, heads: 2, context: 8}']

const murmur = (...args: string[]) => murmurInProcess(...args).ended
const loss = async (...args: string[]): Promise<number> =>
  JSON.parse((await murmur('evaluate', ...args, ...CPU, '--json')).stdout).validationLoss

function enter(): string {
  const folder = folderWith({ 'ward-7/notes.txt': tinyText(4000), 'mine.txt': '0123456789'.repeat(400) })
  cpSync(join(STORED, 'd400c9fe/base'), join(folder, 'ward-7/base'), { recursive: true })
  cpSync(join(inputs, 'meaning'), join(folder, 'ward-7'), { recursive: true })
  process.chdir(folder)
  process.env.XDG_CACHE_HOME = join(folder, 'cache')
  return folder
}

async function found(t: ExecutionContext, ...args: string[]): Promise<string> {
  const founder = murmurInProcess('start', ...args, '--steps', '1000000', '--wait-for', '2', '-d', 'x', ...PEER)
  t.teardown(async () => void (await founder.stop()))
  await founder.printed(/parameters .*on cpu/)
  return await founder.printed(/\/ip4\/[^'"]+#[^'"]+/)
}

async function joinBriefly(...args: string[]): Promise<string> {
  const joiner = murmurInProcess('join', ...args, ...PEER, '--json')
  await joiner.printed(/"type":"step"/)
  return (await joiner.stop()).stdout
}

test.serial('a joiner must name its text, and every command then reads that', async t => {
  enter()
  const invitation = await found(t, ...TINY, '--data', 'ward-7/notes.txt')
  await t.throwsAsync(murmur('join', invitation, '-d', 'y', ...PEER), {
    code: 'CORPUS_MISSING',
    message: /trains on documents.*--data$/,
  })
  await joinBriefly(invitation, '-d', 'y', '--data', 'mine.txt')
  t.is(await loss('y'), await loss('y', '--data', 'mine.txt'))
  t.not(await loss('y'), await loss('y', '--data', 'ward-7/notes.txt'))
})

for (const [kind, ...run] of [
  ['a whole model', ...TINY],
  ['stages', '--set', 'model={layers: 2, width: 16, heads: 2, context: 8}', '--set', 'stages=2'],
] as const) {
  test.serial(`founder and joiner of ${kind} ask before they train on a test file`, async t => {
    enter()
    cpSync('mine.txt', 'test.txt')
    const question = { code: 'DATA_INVALID', message: /test\.txt.*is named as test.*split=none$/ }
    await t.throwsAsync(murmur('start', ...run, '--data', 'test.txt', '--steps', '1', '-d', 'x', ...PEER), question)
    const invitation = await found(t, ...run, '--data', 'ward-7/notes.txt')
    // Only the first stage reads data.
    const site = ['-d', 'y', '--data', 'test.txt', ...(kind === 'stages' ? ['--host', 'stage-0'] : [])]
    await t.throwsAsync(murmur('join', invitation, ...site, ...PEER), question)
    if (kind === 'stages') {
      const host = murmurInProcess('join', invitation, '-d', 'z', '--host', 'stage-1', ...PEER)
      t.teardown(async () => void (await host.stop()))
    }
    site.push('--set', 'data.fields.split=none')
    if (kind === 'stages') {
      await t.throwsAsync(murmur('join', invitation, ...site, ...PEER), {
        message: /recover its text.*--accept-exposure$/,
      })
      await murmur('accept', 'y')
    }
    await joinBriefly(invitation, ...site)
  })
}

test.serial('a run is trained on a test file on request, and measured on one without a question', async t => {
  enter()
  cpSync('mine.txt', 'test.txt')
  const train = (...args: string[]) => murmur('train', ...TINY, '--steps', '1', ...CPU, ...args)
  await t.throwsAsync(train('--data', 'test.txt'), { code: 'DATA_INVALID' })
  await train('--data', 'test.txt', '--set', 'data.fields.split=none', '-d', 'y')
  await train('--data', 'mine.txt', '-d', 'x')
  t.is(await loss('x', '--data', 'test.txt'), await loss('x'))
})

test.serial('sites name their own columns, and learn none of the paths of the founder', async t => {
  const folder = enter()
  renameSync('ward-7/site-b.csv', 'site-b.csv')
  const fields = (prompt: string, completion: string) => [
    '--set',
    `data.fields=${JSON.stringify({ prompt, completion })}`,
  ]
  const own = ['--base', join(folder, 'ward-7/base'), '--data', 'ward-7/site-a.csv']
  const invitation = await found(t, ...own, ...fields('text', 'category'))
  process.env.XDG_CACHE_HOME = join(folder, 'other-machine')
  await t.throwsAsync(murmur('join', invitation, '-d', 'y', ...PEER), {
    message: /on examples.*text and category.*messages/,
  })
  t.regex(
    await joinBriefly(invitation, '-d', 'y', '--data', 'site-b.csv', ...fields('Frage', 'Antwort')),
    /20 examples \(Frage, Antwort\)/,
  )
  const received = ['y', 'other-machine'].flatMap(each => readdirSync(each, { recursive: true, withFileTypes: true }))
  const leaks = received.filter(
    file => file.isFile() && /ward-7|site-a/.test(readFileSync(join(file.parentPath, file.name), 'latin1')),
  )
  t.deepEqual(leaks, [])
  t.regex(await joinBriefly(invitation, '-d', 'y'), /20 examples \(Frage, Antwort\)/)
  rmSync('ward-7/site-a.csv')
  t.regex(
    (await murmur('shrink', 'y', '--steps', '1', '--remove', '0.25', '--threads', '1', '-o', 'family')).stdout,
    /minus-25/,
  )
})

test.serial("no command opens the paths in a joiner's run of an earlier release", async t => {
  cpSync(join(STORED, '54f69a79'), enter(), { recursive: true })
  t.true((await loss('private')) > 0, 'its founder named them')
  rmSync('private/run.key')
  for (const [command, ...args] of [
    ['evaluate'],
    ['shrink', '--steps', '1', '-o', 'family'],
    ['quantize', '-o', 'a.gguf'],
    ['quantize', '--steps', '1', '-o', 'b.gguf'],
  ])
    await t.throwsAsync(murmur(command!, 'private', ...args), { code: 'CORPUS_MISSING', message: /no record.*--data/ })
})

test.serial('a founder resumes on its own files, also after a move, and other files continue the run', async t => {
  const folder = enter()
  const train = async (...args: string[]): Promise<string> => (await murmur('train', ...args, '-d', 'x', ...CPU)).stderr
  const base = ['--base', 'ward-7/base', '--steps']
  await train(...base, '2', '--data', 'ward-7/chat.jsonl')
  t.regex(await train(...base, '2'), /chat.jsonl, as at the last start.*Resuming from step 2/s)
  rmSync('cache', { recursive: true })
  t.regex(await train('x/run.yaml'), /12 examples.*Resuming from step 2/s)
  t.regex(await train(...base, '2', '--data', 'ward-7/doubles.csv', '--round', '2'), /Round 2 begins.*160 examples/s)
  const before = await loss('x')
  renameSync(folder, `${folder}-moved`)
  process.chdir(`${folder}-moved`)
  process.env.XDG_CACHE_HOME = `${folder}-moved/cache`
  t.is(await loss('x'), before)
})
