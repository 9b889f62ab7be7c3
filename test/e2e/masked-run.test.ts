// Own process: it changes the working directory, to which the stored paths are relative.
import { cp, mkdtemp, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { parseInvitation } from '../../src/run/access/invitation.ts'
import { latestCheckpoint, writeCheckpoint } from '../../src/run/checkpoint/checkpoint.ts'
import type { CheckpointState } from '../../src/run/checkpoint/checkpoint-file.ts'
import { readRunSpecification, runPaths } from '../../src/run/checkpoint/run-directory.ts'
import { algorithmsOf, migrateMaskedRuns, settingsForMaskedRun } from '../../src/run/migrations/masked-run.ts'
import { fixIdentity } from '../support/fixed-identity.ts'
import { murmurInProcess, type RunningCommand } from '../support/murmur-in-process.ts'

const FIXTURES = join(import.meta.dirname, '../fixtures/stored')
/** The stored sites' keys are gone, so the result may miss their former selves. */
const PEER = ['--backend', 'cpu', '--threads', '1', '--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--allow-missing']
const INVITATION = /\/ip4\/[^'"]+#[^'"]+/
const START = ['start', 'masked.yaml', '--data', 'data/a.txt', '--wait-for', '4']
const QUESTION = { code: 'ANSWER_NEEDED', message: /masked \S+,.* secure mean of step 20.* add --migrate$/ }

const text = (path: string): Promise<string> => readFile(path, 'utf8')
const storedId = async (site: string): Promise<string> => /[0-9a-f]{32}/.exec(await text(`${site}/run.yaml`))![0]
const asideOf = async (site: string): Promise<string> => `${site}/masked-mean/${await storedId(site)}`
const stateIn = async (folder: string): Promise<CheckpointState> => (await latestCheckpoint(folder))!.state

async function enter(t: ExecutionContext, release: string): Promise<void> {
  const folder = await mkdtemp(join(tmpdir(), 'murmur-masked-'))
  await cp(join(FIXTURES, release), folder, { recursive: true })
  process.chdir(folder)
  process.env.XDG_CACHE_HOME = join(folder, 'cache')
  t.teardown(async () => {
    process.chdir(FIXTURES)
    await rm(folder, { recursive: true, force: true, maxRetries: 5 })
  })
}

async function site(t: ExecutionContext, letter: string, ...args: string[]): Promise<RunningCommand> {
  const directory = `masked-${letter}`
  await fixIdentity(directory, directory)
  if (letter === 'a') await writeFile(`${directory}/run.key`, btoa('0'.repeat(32)))
  const command = murmurInProcess(...args, '-d', directory, ...PEER)
  t.teardown(async () => void (await command.stop().catch(() => {}))) // the test has seen the error
  return command
}

async function reportOf(directory: string): Promise<string> {
  await murmurInProcess('report', directory, '--html', 'report.html', '--force').ended
  return await text('report.html')
}

test.serial('the commands of a masked moshpit run ask once, and it ends under masked all-reduce', async t => {
  await enter(t, '59cbaf19')
  const [id, stored] = [await storedId('masked-a'), await text('masked-a/run.yaml')]
  await t.throwsAsync((await site(t, 'a', ...START)).ended, QUESTION)
  const agreed = await site(t, 'a', ...START, '--migrate')
  await agreed.printed(/resuming from step 20/)
  await agreed.stop()

  const founder = await site(t, 'a', ...START)
  const invitation = await founder.printed(INVITATION)
  t.is(parseInvitation(invitation).run, id)
  const joining = (data: string): string[] => ['join', invitation, '--secure', '--data', `data/${data}.txt`]
  await t.throwsAsync((await site(t, 'b', ...joining('b'))).ended, QUESTION)
  const sites = [founder]
  for (const [letter, data] of ['bb', 'ca', 'db']) sites.push(await site(t, letter!, ...joining(data!), '--migrate'))
  const printed = await Promise.all(sites.map(async ({ ended }) => Object.values(await ended).join('\n')))
  t.is(new Set(printed.map(lines => /^model [0-9a-f]+/m.exec(lines)![0])).size, 1)

  for (const letter of 'abcd') {
    const { step, optimizerAge } = await stateIn(`masked-${letter}/checkpoints`)
    t.deepEqual([step, optimizerAge], [100, 80])
    t.is(await text(`masked-${letter}/run.yaml`), stored)
    t.notRegex(await text(`masked-${letter}/audit.jsonl`), /"masked":false/)
  }
  t.like(JSON.parse(await text('masked-b/own-data.json')), { reading: { redaction: { replace: true } } })
  t.regex(printed[3]!, /epsilon (7\.\d+|8(\.0+)?) of 8 spent/)
  t.regex(await reportOf('masked-a'), /moshpit, then all-reduce/)
})

test.serial('only the secure mean goes on, and the own optimizer is set aside', async t => {
  await enter(t, '59cbaf19')
  const before = await stateIn('masked-b/checkpoints')
  t.true(before.optimizerAge > 0)
  await migrateMaskedRuns('masked-b', { migrate: true })
  t.deepEqual(await stateIn('masked-b/checkpoints'), { ...before, optimizer: {}, optimizerAge: 0 })
  t.deepEqual(await stateIn(await asideOf('masked-b')), before)
  t.is(await algorithmsOf('masked-b', (await readRunSpecification(runPaths('masked-b')))!), 'moshpit')

  // A crash before the last step leaves this.
  await rename(await asideOf('masked-b'), `${await asideOf('masked-b')}.tmp`)
  await migrateMaskedRuns('masked-b', { migrate: true })
  t.deepEqual((await stateIn('masked-b/checkpoints')).parameters, before.parameters)
  t.deepEqual(await stateIn(await asideOf('masked-b')), before)
})

test.serial("a checkpoint of a site's own parameters never goes on", async t => {
  await enter(t, '59cbaf19')
  const mean = await stateIn('masked-b/checkpoints')
  const own = { ...mean, step: 23, parameters: mean.parameters.map(value => value + 1) }
  await writeCheckpoint('masked-b/checkpoints', own, { keep: 2 })
  await migrateMaskedRuns('masked-b', { migrate: true })
  t.deepEqual((await stateIn('masked-b/checkpoints')).parameters, mean.parameters)

  await writeCheckpoint('masked-c/checkpoints', own, { keep: 1 })
  await t.throwsAsync(migrateMaskedRuns('masked-c', {}), { message: /no checkpoint here holds a secure mean/ })
  await migrateMaskedRuns('masked-c', { migrate: true })
  t.deepEqual(await readdir('masked-c/checkpoints'), [])
})

test.serial('the same settings are refused for a new run, and a changed request keeps the masks', async t => {
  await enter(t, '59cbaf19')
  await t.throwsAsync((await site(t, 'new', ...START)).ended, { message: /for masks, write `algorithm: all-reduce`/ })
  await writeFile('masked.yaml', (await text('masked.yaml')).replace('secure: true, ', ''))
  await t.throwsAsync((await site(t, 'a', ...START, '--migrate')).ended, { message: /Add --secure to keep it/ })
})

for (const letter of 'abcd')
  test.serial(`the loop of secure-${letter} loses its own optimizer, and may not bring its own checkpoint`, async t => {
    await enter(t, 'a14b76ab')
    const directory = `secure-${letter}`
    const before = await stateIn(`${directory}/checkpoints`)
    await t.throwsAsync(migrateMaskedRuns(directory, { external: {} }), QUESTION)
    await migrateMaskedRuns(directory, { external: {}, migrate: true })
    t.deepEqual(await stateIn(`${directory}/checkpoints`), before)
    t.deepEqual(
      (await readdir(directory)).filter(name => name.endsWith('.pt')),
      ['local.pt'],
    )
    await t.throwsAsync(migrateMaskedRuns(directory, { external: { progress: { step: 21 } } }), { code: 'USAGE' })
    const settings = { 'averaging.algorithm': 'local-sgd', 'averaging.secure': true, 'checkpoint.keep': 1 }
    t.like(await settingsForMaskedRun(directory, settings), { averaging: { algorithm: 'all-reduce', secure: true } })
    t.deepEqual(await settingsForMaskedRun('new', settings), settings)
  })
