import {
  appendFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import type { RunInfo } from '../../src/dashboard/api/run.ts'
import { findRecordsOfOneRun } from '../../src/dashboard/sources/find-event-files.ts'
import { isGenuine } from '../../src/network/access/revocations.ts'
import { pruneRounds } from '../../src/peer/rounds/prune-rounds.ts'
import { parseInvitation } from '../../src/run/access/invitation.ts'
import { readRevocations } from '../../src/run/access/run-key.ts'
import { readCheckpoint } from '../../src/run/checkpoint/checkpoint.ts'
import { openCheckpoint } from '../../src/run/checkpoint/open-checkpoint.ts'
import { runPaths } from '../../src/run/checkpoint/run-directory.ts'
import { currentRound, readRound } from '../../src/run/checkpoint/stored-rounds.ts'
import { folderWith, inputs } from '../support/data-files.ts'
import { murmurInProcess } from '../support/murmur-in-process.ts'
import { tinyText } from '../support/tiny-text.ts'
import { until } from '../support/until.ts'

const CPU = ['--backend', 'cpu', '--threads', '1']
const PEER = [...CPU, '--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--json']
const TINY = ['--set', 'model={layers: 1, width: 16, heads: 2, context: 8}', '--set', 'data.partitions=1']

const murmur = (...args: string[]) => murmurInProcess(...args).ended
const stateOf = async (run: string) => (await readCheckpoint(join(run, 'checkpoints'))).state
const lossOf = async (run: string, data: string): Promise<number> =>
  JSON.parse((await murmur('evaluate', run, '--data', data, ...CPU, '--json')).stdout).validationLoss
const eventsOf = ({ stdout }: { stdout: string }, type: string) =>
  stdout
    .trim()
    .split('\n')
    .map(line => JSON.parse(line))
    .filter(event => event.type === type)
const warningOf = (printed: { stdout: string }, wanted: string): string =>
  eventsOf(printed, 'warning').find(({ reason }) => reason === wanted)?.message ?? ''

function enter(): void {
  const folder = folderWith({ 'x.txt': tinyText(4000), 'y.txt': '0123456789'.repeat(200) })
  cpSync(join(inputs, '../stored/d400c9fe/base'), join(folder, 'base'), { recursive: true })
  cpSync(join(inputs, 'meaning'), folder, { recursive: true })
  process.chdir(folder)
  process.env.XDG_CACHE_HOME = join(folder, 'cache')
}

test.serial('smaller new data trains exactly as a new run from the earlier adapter does', async t => {
  enter()
  const train = (...args: string[]) => murmur('train', '--base', 'base', ...CPU, ...args)
  await train('--data', 'doubles.csv', '--steps', '12', '-d', 'a')
  const first = await stateOf('a')
  writeFileSync('a/report.json', '{"model": "first"}')
  const again = ['--data', 'chat.jsonl', '--epochs', '3']
  await train(...again, '--weights', 'a', '-d', 'new')
  await t.throwsAsync(train(...again, '-d', 'a'), {
    code: 'ANSWER_NEEDED',
    message: /\(doubles.csv\).*add --round 2; if not, add --directory a-chat$/,
  })
  t.regex((await train(...again, '-d', 'a', '--round', '2')).stderr, /Round 2 begins.*rounds.1\n/)
  const [second, expected] = [await stateOf('a'), await stateOf('new')]
  t.deepEqual([second.step, second.tokens, second.parameters], [expected.step, expected.tokens, expected.parameters])
  t.deepEqual(await stateOf('a/rounds/1'), first)
  t.is(readFileSync('a/rounds/1/report.json', 'utf8'), '{"model": "first"}')
  t.is((await findRecordsOfOneRun('a')).length, 1)
  await murmur('export', 'a/rounds/1', '--peft', 'first')
  t.true(existsSync('first/adapter_model.safetensors'))
})

test.serial('an edit begins a round, but a copy, a repeated command or a refused one does not', async t => {
  enter()
  const train = (data: string, ...args: string[]) =>
    murmur('train', ...TINY, ...CPU, '--steps', '3', '-d', 'a', '--data', data, ...args)
  await t.throwsAsync(train('y.txt', '--round', '2'), { message: /no model to begin round 2/ })
  await train('y.txt')
  cpSync('y.txt', 'copy.txt')
  await train('copy.txt')
  await t.throwsAsync(train('x.txt', '--seed', '1'), { message: /cannot continue with seed/ })
  await t.throwsAsync(train('x.txt', '--round', '2', '--privacy', 'epsilon=8'), {
    message: /has not trained without it/,
  })
  await t.throwsAsync(train('x.txt', '--round', '3'), { message: /1 to resume it or 2 to begin/ })
  t.false(existsSync('a/rounds'))
  writeFileSync('copy.txt', '9876543210'.repeat(200))
  t.is(eventsOf(await train('copy.txt', '--json'), 'step').length, 3)
  await train('copy.txt', '--round', '2')
  await murmur('train', 'a/run.yaml', '-d', 'a', ...CPU)
  t.deepEqual(readdirSync('a/rounds'), ['1'])
  t.false(existsSync('a-2'))
})

test.serial('an interrupted round goes on after an edit, and says so', async t => {
  enter()
  const train = async () => {
    const running = murmurInProcess('train', ...TINY, ...CPU, '--steps', '1000000', '--data', 'y.txt', '--json')
    await running.printed(/"type":"step"/)
    return await running.stop()
  }
  await train()
  appendFileSync('y.txt', '0')
  const resumed = await train()
  t.true(eventsOf(resumed, 'step')[0].step > 1)
  t.regex(warningOf(resumed, 'data-changed'), /only the rest of this round.*--round 2/)
})

test.serial('a crash while the earlier round is being moved loses nothing', async t => {
  enter()
  const settings = [...TINY, '--steps', '3', '--data', 'x.txt']
  await murmur('train', ...settings, ...CPU, '-d', 'a')
  await murmur('invite', ...settings, '-d', 'a', '--round', '2', '--address', '127.0.0.1:1', '--share-model')
  cpSync('a', 'b', { recursive: true })
  mkdirSync('b/.next-run')
  for (const name of ['checkpoints', 'run.yaml']) renameSync(`b/${name}`, `b/.next-run/${name}`)
  cpSync('b/rounds/1/run.yaml', 'b/run.yaml')
  renameSync('b/rounds/1/events.jsonl', 'b/events.jsonl')
  renameSync('b/rounds/1', 'b/.next-run/earlier')
  for (const run of ['a', 'b']) await murmur('train', ...settings, ...CPU, '-d', run)
  t.deepEqual((await stateOf('b')).parameters, (await stateOf('a')).parameters)
  t.deepEqual(readdirSync('b/rounds/1', { recursive: true }), readdirSync('a/rounds/1', { recursive: true }))
})

test.serial('a missing file is reported before there is a run to invite to', async t => {
  enter()
  await t.throwsAsync(murmur('start', ...TINY, ...PEER, '--data', 'none.txt', '-d', 'a'), { code: 'CORPUS_MISSING' })
  t.false(existsSync('a'))
})

const FOUNDER = [
  'start',
  ...TINY,
  ...PEER,
  '--data',
  'x.txt',
  '--steps',
  '40',
  '--learning-rate',
  '0.02',
  '-d',
  'x',
  '--set',
  'schedule.warmup=4',
]
const JOINER = [...PEER, '--data', 'y.txt', '--name', 'site-y']

async function together(t: ExecutionContext, ofFounder: string[], ofJoiner: string[] = []) {
  const founder = murmurInProcess(...FOUNDER, '--wait-for', '2', ...ofFounder)
  t.teardown(async () => void (await founder.stop()))
  const invitation = await founder.printed(/\/ip4\/[^'"]+#[^'"]+/)
  const [x, y] = await Promise.all([
    founder.ended,
    murmur('join', invitation, ...JOINER, '--wait-for', '2', ...ofJoiner),
  ])
  const [{ peer, directory }] = eventsOf(y, 'listening')
  return { x, y, invitation, site: { peer, directory } }
}

test.serial('a joiner that missed a round returns as the same site, and the model learns its new data', async t => {
  enter()
  const first = await together(t, [])
  const { directory } = first.site
  writeFileSync('y.txt', '+-*/=<>%'.repeat(300))
  const late = await murmur('join', first.invitation, ...JOINER, '--linger', '0')
  t.regex(warningOf(late, 'data-changed'), /round has finished.*--round 2/)
  await murmur('invite', 'x', '--revoke', '0123456789ab')
  t.regex(
    warningOf(await murmur(...FOUNDER, '--round', '2', '--wait-for', '1'), 'earlier-site-absent'),
    /may forget.*site-y/,
  )

  const third = await together(t, ['--round', '3'])
  t.deepEqual(third.site, first.site)
  t.is(warningOf(third.x, 'earlier-site-absent') + warningOf(third.y, 'earlier-site-absent'), '')
  t.deepEqual((await stateOf(directory)).parameters, (await stateOf('x')).parameters)
  t.deepEqual((await stateOf(join(directory, 'rounds/1'))).parameters, (await stateOf('x/rounds/1')).parameters)
  const [before, after] = [await lossOf('x/rounds/2', 'y.txt'), await lossOf('x', 'y.txt')]
  t.true(after < 0.75 * before, `${before} -> ${after}`)
  t.true(isGenuine((await readRevocations(runPaths('x')))!, parseInvitation(third.invitation).ticket!))
})

test.serial('a joiner follows a longer run in its own directory, and its privacy ledger adds up', async t => {
  enter()
  const own = ['-d', 'y', '--privacy', 'epsilon=100,noise=2']
  const first = await together(t, ['--steps', '10'], own)
  const longer = await together(t, ['--steps', '14'], own)
  t.deepEqual(longer.site, first.site)
  t.is(warningOf(longer.y, 'joined-late') + warningOf(longer.y, 'earlier-site-absent'), '')
  t.true(eventsOf(longer.y, 'step')[0].step > 10)
  const next = await together(t, ['--steps', '10', '--round', '2'], ['-d', 'y'])
  const steps = [first, longer, next].flatMap(({ y }) => eventsOf(y, 'step'))
  const { spent }: { spent: { steps: number }[] } = JSON.parse(readFileSync('y/privacy.json', 'utf8'))
  t.is(
    spent.reduce((sum, each) => sum + each.steps, 0),
    steps.length,
  )
  t.deepEqual(readdirSync('y/rounds'), ['1', '1-2'])
})

const alone = (...args: string[]) =>
  murmur('train', ...TINY, ...CPU, '--steps', '3', '--data', 'x.txt', '-d', 'a', ...args)

test.serial('a repeated round is trained again, although a joiner holds the discarded one', async t => {
  enter()
  await together(t, [], ['-d', 'y'])
  cpSync('x', 'backup', { recursive: true })
  await together(t, ['--round', '2'], ['-d', 'y'])
  const discarded = await stateOf('y')
  rmSync('x', { recursive: true })
  renameSync('backup', 'x')
  const again = await together(t, ['--round', '2'], ['-d', 'y'])
  t.not((await stateOf('y')).runId, discarded.runId)
  t.true(eventsOf(again.y, 'step').length > 30)
  t.is((await currentRound('y'))?.model, (await currentRound('x'))?.model)
})

test.serial('a removed site stays out of a longer run, which has the same key', async t => {
  enter()
  await together(t, ['--steps', '10'], ['-d', 'y'])
  await murmur('remove', 'site-y', '-d', 'x')
  const founder = murmurInProcess(...FOUNDER, '--steps', '14', '--wait-for', '2')
  t.teardown(async () => void (await founder.stop()))
  const invitation = await founder.printed(/\/ip4\/[^'"]+#[^'"]+/)
  await t.throwsAsync(murmur('join', invitation, ...JOINER, '-d', 'y'), { code: 'NOT_ADMITTED' })
  t.is(readFileSync('x-2/run.key', 'utf8'), readFileSync('x/run.key', 'utf8'))
  await founder.stop()
  t.is(
    warningOf(await murmur(...FOUNDER, '--steps', '14', '--round', '2', '--wait-for', '1'), 'earlier-site-absent'),
    '',
  )
})

test.serial('masks are inherited, and a site refuses a round without them', async t => {
  enter()
  const start = async (...args: string[]) => {
    const founder = murmurInProcess(...FOUNDER, '--wait-for', '9', ...args)
    t.teardown(async () => void (await founder.stop()))
    return { founder, invitation: await founder.printed(/\/ip4\/[^'"]+#[^'"]+/) }
  }
  await murmur('train', ...TINY, ...CPU, '--data', 'x.txt', '--steps', '3', '-d', 'x', '--secure')
  const second = await start('--round', '2', '--share-model')
  t.regex((await murmur('inspect', second.invitation)).stdout, /secure aggregation +yes[\s\S]*learningRate: 0.02/)
  const site = murmurInProcess('join', second.invitation, ...JOINER, '-d', 'y')
  await site.printed(/"type":"listening"/)
  await Promise.all([site.stop(), second.founder.stop()])

  const third = await start('--round', '3', '--set', 'averaging={algorithm: all-reduce, secure: false}')
  await t.throwsAsync(murmur('join', third.invitation, ...JOINER, '-d', 'y'), { code: 'TERMS_REFUSED' })
  t.is((await readRound('y'))?.round, 2)
  await murmur('accept', 'y')
  const accepted = murmurInProcess('join', third.invitation, ...JOINER, '-d', 'y')
  await accepted.printed(/"type":"listening"/)
  await accepted.stop()
  t.is((await readRound('y'))?.round, 3)
})

test.serial('a round starts from any kept one, and the finished model is offered meanwhile', async t => {
  enter()
  await alone()
  await alone('--round', '2')
  const [first, second] = [await stateOf('a/rounds/1'), await stateOf('a')]
  const begin = [...TINY, '--steps', '3', '--data', 'x.txt', '-d', 'a', '--round', '3', '--weights', 'a/rounds/1']
  const founder = murmurInProcess('start', ...begin, ...PEER, '--wait-for', '2', '--share-model')
  await founder.printed(/"type":"listening"/)
  await founder.stop()
  t.deepEqual((await stateOf('a')).parameters, first.parameters)
  t.deepEqual((await openCheckpoint('a', () => {})).state.parameters, second.parameters)
  await murmur('adopt', '1', '-d', 'a')
  t.deepEqual((await openCheckpoint('a', () => {})).state.parameters, first.parameters)
})

test.serial('a report says so if another round is the current one', async t => {
  enter()
  await alone()
  await alone('--round', '2', '--no-start-over', '--learning-rate', '0.002')
  const warnings = async (): Promise<string> => (await murmurInProcess('report', 'a').ended).stderr
  t.notRegex(await warnings(), /This is the report/)
  await murmur('adopt', '1', '-d', 'a')
  t.regex(await warnings(), /report of round 2\. The current model is that of round 1, in .*rounds.1/)
})

test.serial('old rounds are deleted, but not the current one or the one in service', async t => {
  enter()
  // A round that gains nothing hands on its start, and the same settings would then repeat its final model.
  for (let round = 1; round <= 6; round++)
    await alone('--round', 'next', '--no-start-over', '--learning-rate', `0.00${round}`)
  await murmur('adopt', '1', '-d', 'a')
  await murmur('use', '3', '-d', 'a')
  await pruneRounds('a', 1)
  t.deepEqual(readdirSync('a/rounds'), ['1', '3', '5'])
  // A round that cannot be read may be either of those.
  for (const name of readdirSync('a/rounds/3/checkpoints'))
    writeFileSync(join('a/rounds/3/checkpoints', name), 'damaged')
  rmSync('a/rounds/1/run.yaml')
  const messages = await pruneRounds('a', 1)
  t.deepEqual(readdirSync('a/rounds'), ['1', '3', '5'])
  t.deepEqual(
    messages.map(message => /rounds.(\d) is not deleted/.exec(message)?.[1]),
    ['1', '3'],
  )
})

test.serial('a privacy budget lasts for its rounds, and the one after them fails', async t => {
  enter()
  const round = () => alone('--round', 'next', '--steps', '8', '--privacy', 'epsilon=8,rounds=2', '--json')
  for (const _ of [1, 2]) t.is(eventsOf(await round(), 'step').length, 8)
  await t.throwsAsync(round(), { code: 'PRIVACY_SPENT' })
})

test.serial('the next round inherits its settings but for a new length, and needs an earlier one', async t => {
  enter()
  const next = (...args: string[]) => murmur('train', '--round', 'next', ...CPU, '-d', 'a', ...args)
  await t.throwsAsync(next('--data', 'doubles.csv'), { message: /holds no round whose settings/ })
  await next('--base', 'base', '--data', 'chat.jsonl', '--epochs', '1', '--learning-rate', '0.007')
  t.is(eventsOf(await next('--data', 'doubles.csv', '--steps', '2', '--json'), 'step').length, 2)
  const { optimizer, sites } = (await readRound('a'))!.specification
  t.deepEqual([optimizer.learningRate, sites?.epochs], [0.007, undefined])
  t.notRegex((await murmur('report', 'a/rounds/1')).stdout, /altered/)
})

test.serial('the dashboard of a directory goes on to its next round', async t => {
  enter()
  await alone()
  const dashboard = murmurInProcess('dashboard', 'a', '--port', '0')
  t.teardown(async () => void (await dashboard.stop()))
  const url = await dashboard.printed(/http:\S+/)
  const shown = async () => (await (await fetch(new URL('/api/run', url))).json()) as RunInfo
  t.is((await shown()).rounds, undefined)
  await alone('--round', '2')
  const { run } = (await readRound('a'))!
  await until(async () => (await shown()).run === run && (await shown()).rounds?.rows[0]?.[2] === 'current')
  t.like((await shown()).rounds, { rows: [['2'], ['1']] })
})

test.serial(
  'a round on new data starts from the copy in --weights, and refuses the weights of another run',
  async t => {
    enter()
    const train = (directory: string, ...args: string[]) => alone('-d', directory, ...args)
    await train('first', '--seed', '1')
    await train('a', '--weights', 'first')
    for (const copy of ['good', 'control']) cpSync('a', copy, { recursive: true })
    appendFileSync('x.txt', 'a bad week')
    t.regex((await train('a', '--weights', 'first')).stderr, /Round 2 begins with the last round's model/)
    appendFileSync('x.txt', 'a good week')
    cpSync('first', 'other', { recursive: true })
    await t.throwsAsync(train('a', '--weights', 'other'), { message: /starts from a model of its own run/ })
    const [fromCopy, control] = [await train('a', '--weights', 'good', '--json'), await train('control', '--json')]
    t.is(eventsOf(fromCopy, 'step')[0].loss, eventsOf(control, 'step')[0].loss)
    t.is(warningOf(fromCopy, 'weights-ignored'), '')
  },
)

test.serial('a round moves to another base, and a site follows once it accepts that', async t => {
  enter()
  cpSync(join(inputs, '../stored/205f1de3/base'), 'models/newer', { recursive: true })
  const own = ['--data', 'doubles.csv', ...PEER]
  const start = async (base: string) => {
    const founder = murmurInProcess(
      'start',
      '--round',
      'next',
      '--base',
      base,
      '--steps',
      '2',
      '--wait-for',
      '2',
      '-d',
      'x',
      ...own,
    )
    t.teardown(async () => void (await founder.stop()))
    const invitation = await founder.printed(/\/ip4\/[^'"]+#[^'"]+/)
    return () => Promise.all([founder.ended, murmur('join', invitation, '-d', 'y', ...own)])
  }
  await (await start('base'))()
  const joinSecond = await start('models/newer')
  await t.throwsAsync(joinSecond(), { code: 'TERMS_REFUSED', message: /base.sha256/ })
  await murmur('accept', 'y')
  await joinSecond()
  t.like(await currentRound('y'), {
    round: 2,
    model: (await currentRound('x'))!.model,
    specification: { base: { file: 'newer' } },
  })
})

test.serial('with a shared key, a repeated round has its own id if it is announced or its attempt is set', async t => {
  enter()
  process.env.MURMUR_RUN_KEY = Buffer.alloc(32, 1).toString('base64')
  t.teardown(() => void delete process.env.MURMUR_RUN_KEY)
  await alone()
  const second = async (directory: string, ...args: string[]) => {
    if (!existsSync(directory)) cpSync('a', directory, { recursive: true })
    const node = murmurInProcess(
      'start',
      ...TINY,
      ...PEER,
      '--steps',
      '3',
      '--data',
      'x.txt',
      '-d',
      directory,
      '--round',
      '2',
      '--share-model',
      ...args,
    )
    await node.printed(/"type":"listening"/)
    return eventsOf(await node.stop(), 'listening')[0].run
  }
  const attempt = ['--set', `origin.attempt=${'a'.repeat(16)}`]
  const repeated = await second('b', ...attempt)
  t.is(await second('c', ...attempt), repeated)
  t.not(await second('d'), repeated)
  await t.throwsAsync(second('d', ...attempt), { message: /holds another attempt/ })
  cpSync('b/run.key', 'a/run.key')
  await murmur('invite', 'a', '--stay', '--address', '127.0.0.1:1')
  t.not(await second('e'), await second('f'))
})

test.serial('without validation files, a round is checked on the held-out examples', async t => {
  enter()
  writeFileSync('many.csv', ['text,label', ...Array.from({ length: 200 }, (_, i) => `${i},a`)].join('\n'))
  const next = (...args: string[]) =>
    murmur('train', '--round', 'next', '--data', 'many.csv', ...CPU, '-d', 'a', ...args)
  await next('--base', 'base', '--steps', '2')
  writeFileSync('many.csv', '\n200,a', { flag: 'a' })
  await next('--steps', '2')
  const follower = murmurInProcess('use', '--follow', '-d', 'a', '--hook', 'exit 0')
  t.teardown(async () => void (await follower.stop()))
  t.regex(await follower.printed(/.*(unchecked|clearly worse|passed|Could not).*/), /Round 2 passed .* on 20 examples/)
})

test.serial('a hook that fails from the start is kept for another attempt', async t => {
  enter()
  await alone()
  const follower = murmurInProcess('use', '--follow', '-d', 'a', '--hook', 'exit 1')
  t.regex(await follower.printed(/Could not put.*/), /--hook ended with exit code 1/)
  await follower.stop()
})
