import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { readAnnouncement } from '../../src/peer/rounds/announcement.ts'
import { readService } from '../../src/peer/rounds/in-service.ts'
import { readCheckpoint } from '../../src/run/checkpoint/checkpoint.ts'
import { runPaths } from '../../src/run/checkpoint/run-directory.ts'
import { currentRound, readRound } from '../../src/run/checkpoint/stored-rounds.ts'
import { folderWith } from '../support/data-files.ts'
import { murmurInProcess } from '../support/murmur-in-process.ts'
import { Plants, standingOf } from '../support/plants.ts'
import { tinyText } from '../support/tiny-text.ts'
import { until } from '../support/until.ts'

const RUN = ['--set', 'model={layers: 1, width: 8, heads: 2, context: 8}', '--steps', '4', '--data', 'x.txt']
const CPU = ['--backend', 'cpu', '--threads', '1']
const PEER = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--linger', '0', '--json']

const murmur = (...args: string[]) => murmurInProcess(...args).ended
const train = (directory: string, ...args: string[]) => murmur('train', ...RUN, ...CPU, '-d', directory, ...args)
const parametersOf = async (run: string) => (await readCheckpoint(join(run, 'checkpoints'))).state.parameters
const ASKS = { code: 'ANSWER_NEEDED', message: /add --start-over; if not, add --no-start-over$/ }

function enter(): void {
  process.chdir(folderWith({ 'x.txt': tinyText(2000) }))
  process.env.XDG_CACHE_HOME = join(process.cwd(), 'cache')
}

test.serial('a corrected rate asks, and starting over gives the model of an empty directory', async t => {
  enter()
  const corrected = ['--learning-rate', '0.01']
  await train('a', '--learning-rate', '3')
  for (const flags of [corrected, [...corrected, '--round', '2'], [...corrected, '--steps', '8'], []])
    await t.throwsAsync(train('a', ...flags), ASKS)
  await t.throwsAsync(murmur('train', '--round', 'next', '-d', 'a', ...CPU, ...corrected), ASKS)
  t.regex((await train('a', ...corrected, '--start-over')).stderr, /Round 2 begins with the untrained model/)
  await train('a', ...corrected)
  await train('empty', ...corrected)
  t.is((await readRound('a'))?.round, 2)
  t.deepEqual(await parametersOf('a'), await parametersOf('empty'))
})

test.serial('starting over resumes only itself, until its files change or it has finished', async t => {
  enter()
  const round = async () => (await readRound('a'))?.round
  const interrupted = async (...args: string[]) => {
    const run = murmurInProcess('train', ...RUN, ...CPU, '-d', 'a', '--steps', '100000', '--json', ...args)
    await run.printed(/"type":"step"/)
    await run.stop()
    return await round()
  }
  const redacting = ['--start-over', '--redact-names', 'names.txt']
  writeFileSync('names.txt', 'Ada Quill\n')
  t.is(await interrupted('--start-over'), 1)
  t.is(await interrupted('--start-over'), 1)
  t.is(await interrupted(...redacting), 2)
  t.is(await interrupted(...redacting), 2)
  writeFileSync('names.txt', 'Ada Quill\nBo Reed\n')
  t.is(await interrupted(...redacting), 3)
  writeFileSync('x.txt', tinyText(2100))
  t.is(await interrupted(...redacting), 4)
  for (const expected of [5, 6]) {
    await train('a', '--start-over')
    t.is(await round(), expected)
  }
})

test.serial('no command takes an undone model, unless its folder is named', async t => {
  enter()
  await murmur('start', ...RUN, ...CPU, ...PEER, '-d', 'a', '--round', 'next', '--wait-for', '1')
  await murmur('use', '1', '-d', 'a')
  await murmur('adopt', '0', '-d', 'a')
  t.is(await readService('a'), undefined)
  const commands = (model: string): string[][] => [
    ['generate', model, '--prompt', 'a', '--tokens', '1', ...CPU],
    ['evaluate', model, ...CPU],
    ['export', model, '--gguf', 'out.gguf'],
    ['snapshot', model, '-d', 'snapshot'],
    ['train', ...RUN, ...CPU, '-d', 'b', '--weights', model],
  ]
  for (const command of [...commands('a'), ['serve', 'a', '--port', '0'], ['compare', 'a']])
    await t.throwsAsync(murmur(...command), { code: 'USAGE', message: /are undone: .*checkpoints for the undone/ })
  t.false(existsSync('out.gguf'))
  t.regex((await murmurInProcess('report', 'a').ended).stderr, /report of round 1, which is undone/)
  for (const command of commands(join('a', 'checkpoints'))) await murmur(...command)
  t.true(existsSync('out.gguf'))
})

test.serial('a run from --weights starts over from those', async t => {
  enter()
  await train('first', '--seed', '1')
  await train('a', '--weights', 'first', '--learning-rate', '3')
  const again = ['--learning-rate', '0.01', '--start-over']
  await t.throwsAsync(train('a', ...again), { code: 'USAGE', message: /began with .*first.*--weights/ })
  for (const directory of ['a', 'empty']) await train(directory, ...again, '--weights', 'first')
  t.deepEqual(await parametersOf('a'), await parametersOf('empty'))
})

test.serial('the model of a rehearsal stays at home when the joint run begins afresh', async t => {
  enter()
  await train('a')
  const start = ['start', ...RUN, ...CPU, ...PEER, '-d', 'a', '--round', 'next']
  const { stdout } = await murmur(...start, '--start-over', '--trial', '--wait-for', '1')
  t.is(stdout.match(/"type":"step"/g)?.length, 4)
  t.is((await readAnnouncement(runPaths('a')))?.adopted, undefined)
  await t.throwsAsync(murmur('adopt', '1', '-d', 'a'), { message: /kept from the other sites/ })
  await t.throwsAsync(murmur(...start, '--weights', 'a/rounds/1'), { code: 'ANSWER_NEEDED', message: /trained alone/ })
})

test.serial('a rehearsal on the bundled text leaves the joint run all its steps', async t => {
  enter()
  const run = [...RUN.slice(0, RUN.indexOf('--data')), ...CPU, '-d', 'a']
  await murmur('train', ...run)
  const stepsOf = async () => (await murmur('start', ...run, ...PEER, '--wait-for', '1')).stdout.match(/"type":"step"/g)
  t.is((await stepsOf())?.length, 4)
  t.is(await stepsOf(), null, 'the same command then resumes that round')
})

test.serial('a site cannot join with the steps of its rehearsal', async t => {
  enter()
  const founder = murmurInProcess('start', ...RUN, ...CPU, ...PEER, '-d', 'a', '--wait-for', '2')
  t.teardown(() => founder.stop())
  const [invitation] = JSON.parse(await founder.printed(/^.*"type":"listening".*$/m)).invitations
  const own = ['--data', 'x.txt', ...CPU, '-d', 'b']
  await murmur('train', 'a/run.yaml', ...own)
  await t.throwsAsync(murmur('join', invitation, ...own, ...PEER, '--share-model'), {
    code: 'RUN_MISMATCH',
    message: /4 of this run's steps alone/,
  })
})

test.serial('enrolled sites try rates from the base, and undo all rounds', async t => {
  const plants = new Plants(t)
  const run = (...args: string[]) => plants.announce('a', '--min-sites', '2', ...args)
  const adopt = (round: number) => plants.expect(0, plants.murmur('adopt', `${round}`, '-d', 'a/run'))
  const offers = (round?: number) => until(async () => (await currentRound(plants.path('b')))?.round === round)
  const startingLosses = (): number[] =>
    plants.read('a', 'report.json').sites.map(({ before }: { before: { loss: number } }) => before.loss)
  plants.deliver('ab', 1)
  const first = run('--base', 'base', '--steps', '4', '--batch', '4', '--trial', '--learning-rate', '0.03')
  plants.stay('b', await standingOf(first))
  await plants.expect(0, first)
  const ofBase = startingLosses()
  await plants.expect(0, run('--trial', '--learning-rate', '0.01'))
  t.deepEqual(startingLosses(), ofBase)
  t.is(await currentRound(plants.path('a')), undefined)

  await adopt(1)
  await offers(1)
  await plants.expect(0, plants.murmur('use', '1', '-d', 'b/run'))
  await adopt(0)
  await offers(undefined)
  await until(async () => (await readService(plants.path('b'))) === undefined)
  await plants.expect(0, run('--learning-rate', '0.02'))
  t.deepEqual(startingLosses(), ofBase)
  await offers(3)
})
