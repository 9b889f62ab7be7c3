import { cpSync, globSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import test from 'ava'
import { stateFolderOf } from '../../src/run/checkpoint/checkpoint.ts'
import { writeExpert } from '../../src/run/checkpoint/expert-file.ts'
import { type OpenedCheckpoint, openForUse } from '../../src/run/checkpoint/open-checkpoint.ts'
import { readReport } from '../../src/run/records/report-files.ts'
import { folderWith } from '../support/data-files.ts'
import { fixIdentity } from '../support/fixed-identity.ts'
import { murmurInProcess, type RunningCommand } from '../support/murmur-in-process.ts'
import { normOfB, siteFiles } from '../support/site-experts.ts'
import { tinyModelFolder } from '../support/tiny-model-folder.ts'
import { until } from '../support/until.ts'

process.env.XDG_CACHE_HOME = folderWith({})
const cpu = ['--backend', 'cpu', '--threads', '1']
const local = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--no-relay', '--wait-for', '2', ...cpu]
const murmur = (...args: string[]) => murmurInProcess(...args).ended
const result = async (...args: string[]) =>
  JSON.parse((await murmur(...args, '--json')).stdout.trim().split('\n').at(-1)!)
const set = (...settings: string[]): string[] => settings.flatMap(setting => ['--set', setting])
const opened = (path: string): Promise<OpenedCheckpoint> => openForUse(path, () => {}, { audience: 'home' })
const sizeOf = ({ state, expert }: OpenedCheckpoint): number =>
  expert ? normOfB({ tensors: state.tensors, values: expert }) : 0
const checkpointsIn = (run: string, folder = 'checkpoints'): string[] =>
  globSync(join(run, folder, '*.safetensors')).sort()

const root = folderWith({})
const [base, north, south] = ['base', 'north', 'south'].map(name => join(root, name)) as [string, string, string]
const files = { cat: siteFiles('cat'), dog: siteFiles('dog') }
const own = (answer: keyof typeof files): string[] => [
  ...['--data', ...files[answer].data],
  ...['--validation', ...files[answer].validation],
]
const run = ['--base', base, '--learning-rate', '0.01', '--batch', '2', ...set('adapter.rank=2', 'adapter.expert=true')]

/** Two sites answer the same prompts differently. */
async function twoSites(first: string, second: string, ...flags: string[]): Promise<RunningCommand[]> {
  await Promise.all([fixIdentity(first, 'north'), fixIdentity(second, 'south')])
  const founder = murmurInProcess('start', ...run, ...own('cat'), '--name', 'north', '-d', first, ...local, ...flags)
  const invitation = await founder.printed(/(?<=join ')[^']+/)
  return [founder, murmurInProcess('join', invitation, ...own('dog'), '--name', 'south', '-d', second, ...local)]
}

/** Asks each of these models of one server at the same time. */
async function served(models: readonly string[], ...args: string[]): Promise<string[]> {
  const server = murmurInProcess('serve', ...args, '--port', '0', ...cpu)
  const url = await server.printed(/http:\/\/127\.0\.0\.1:\d+/)
  const ask = async (model: string): Promise<string> => {
    const messages = [{ role: 'user', content: 'box 31' }]
    const body = JSON.stringify({ model, messages, temperature: 0, max_tokens: 8 })
    const reply = await fetch(`${url}/v1/chat/completions`, { method: 'POST', body })
    return JSON.parse(await reply.text()).choices[0].message.content.trim()
  }
  return await Promise.all(models.map(ask)).finally(() => server.stop())
}

const training = ['--steps', '30', ...set('averaging.algorithm=all-reduce', 'checkpoint.keep=9')]

test.serial('sites end with one shared adapter, and each scores it with its own expert', async t => {
  cpSync(await tinyModelFolder(t, { layers: 1, headScale: 4 }), base, { recursive: true })
  await Promise.all((await twoSites(north, south, ...training)).map(site => site.ended))
  const { sites } = (await readReport(north))!
  t.like(sites, [{ after: { exactMatch: 1 } }, { after: { exactMatch: 1 } }])
  const [ours, theirs] = [await opened(north), await opened(south)]
  t.deepEqual(ours.state.parameters, theirs.state.parameters)

  const loss = async (...args: string[]): Promise<number> => (await result('evaluate', ...args, ...cpu)).validationLoss
  const { after } = sites.find(({ name }) => name === 'south')!
  t.true(Math.abs((await loss(south, '--data', ...files.dog.validation)) - after!.loss!) < 1e-3)
  // The shared adapter may suit one of the two sites, but cannot suit both.
  const gain = async (site: string): Promise<number> => (await loss(site, '--no-expert')) - (await loss(site))
  t.true(Math.max(await gain(north), await gain(south)) > 0.1)
  const shared = await loss(south, '--no-expert', '--data', ...files.dog.validation)
  t.true(Math.abs(shared - after!.withoutExpert!.loss) < 1e-3)
  t.regex(
    (await murmur('report', north)).stdout,
    new RegExp(`without expert.*south.*loss ${after!.withoutExpert!.loss.toFixed(3)}, \\d+%`, 's'),
  )
  const best = await opened(join(south, 'best'))
  t.true(sizeOf(best) > 0)
})

test.serial('`generate`, `serve` and `export` use the expert, and can leave it out', async t => {
  const ask = ['--chat', '--prompt', 'box 31', '--temperature', '0', '--tokens', '8', ...cpu]
  const answer = async (...args: string[]): Promise<string> => (await result('generate', ...args, ...ask)).text.trim()
  t.deepEqual([await answer(north), await answer(south)], ['cat', 'dog'])
  const plain = await answer(north, '--no-expert')
  t.is(await answer(south, '--no-expert'), plain)
  t.deepEqual(await served(['north', 'south'], base, '--adapter', north, '--adapter', south), ['cat', 'dog'])

  const [whole, shared] = [join(root, 'south-peft'), join(root, 'shared-peft')]
  t.regex((await murmur('export', south, '--peft', whole)).stderr, /holds this site's expert/)
  await murmur('export', south, '--peft', shared, '--no-expert')
  const configs = [whole, shared].map(folder => JSON.parse(readFileSync(join(folder, 'adapter_config.json'), 'utf8')))
  t.like(configs, [
    { r: 4, lora_alpha: 32 },
    { r: 2, lora_alpha: 16 },
  ])
  t.deepEqual(await served(['south-peft', 'shared-peft'], base, '--adapter', whole, '--adapter', shared), [
    'dog',
    plain,
  ])
})

test.serial('a server that other peers may ask leaves the expert out, unless its user agrees', async t => {
  const [plain] = await served(['murmuration'], south, '--no-expert')
  const [site, answer] = plain === 'dog' ? [north, 'cat'] : [south, 'dog']
  const sharing = [site, '--share', '--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns']
  t.deepEqual(await served(['murmuration'], ...sharing), [plain])
  t.deepEqual(await served(['murmuration'], ...sharing, '--share-expert'), [answer])
})

test.serial("a checkpoint that is passed on holds no expert, and says that it isn't there", async t => {
  const copy = join(folderWith({}), 'model.safetensors')
  cpSync((await opened(south)).path, copy)
  const notices: string[] = []
  t.is((await openForUse(copy, ({ message }) => notices.push(message), { audience: 'home' })).expert, undefined)
  t.regex(notices.join(), /shared adapter alone/)
})

test.serial("the next round goes on from each site's expert, and so do `--weights` and changed settings", async t => {
  const before = [await opened(join(north, 'checkpoints')), await opened(join(south, 'checkpoints'))]
  const next = await twoSites(
    north,
    south,
    ...training,
    '--round',
    '2',
    '--steps',
    '2',
    '--learning-rate',
    '1e-9',
    '--no-start-over',
  )
  await Promise.all(next.map(site => site.ended))
  const branch = folderWith({})
  const still = ['--steps', '1', '--learning-rate', '1e-9', ...cpu]
  await murmur('train', ...run, ...own('dog'), '--weights', south, '-d', branch, ...still)
  await murmur('train', ...run, ...own('dog'), '-d', branch, ...still, '--steps', '2')
  for (const [i, directory] of [north, south, branch, `${branch}-2`].entries()) {
    const [found, earlier] = [await opened(directory), before[Math.min(i, 1)]!]
    t.not(found.state.runId, earlier.state.runId)
    t.true(
      found.expert!.every((value, at) => Math.abs(value - earlier.expert![at]!) < 1e-6),
      directory,
    )
  }
})

test.serial('an expert without a step counts as missing, and the printed command trains one', async t => {
  const lost = join(root, 'lost site')
  cpSync(north, lost, { recursive: true })
  const forget = async (directory: string): Promise<void> => {
    const { path, state, expert } = await opened(directory)
    await writeExpert(stateFolderOf(path), { parameters: expert!.fill(0), optimizer: {}, optimizerAge: 0 }, state)
  }
  await forget(lost)
  t.is((await result('export', lost, '--peft', join(root, 'lost-peft'))).siteExpert, undefined)
  const { stderr } = await murmur('evaluate', lost, ...cpu)
  t.regex(stderr, /shared adapter goes on learning there, so give neither to others/)
  const command = /no trained expert.*: murmur (train .*)/.exec(stderr)![1]!
  const words = command.match(/'[^']*'|\S+/g)!.map(word => word.replaceAll("'", ''))
  // The round that it repeats has hardly any learning rate.
  const train = () => murmur(...words, '--learning-rate', '0.01', '--steps', '20', ...cpu)
  t.notRegex((await train()).stderr, /no trained expert/)
  t.true(sizeOf(await opened(words.at(-1)!)) > 0)
  t.deepEqual(await served(['murmuration'], words.at(-1)!), ['cat'])
  // A peer that ends with such an expert says so too.
  await forget(join(words.at(-1)!, 'checkpoints'))
  t.regex((await train()).stderr, /no trained expert/)
})

test.serial('a resumed run ends with the same expert, and a damaged expert gives way to an earlier one', async t => {
  const directory = folderWith({})
  const command = ['train', ...run, ...own('cat'), '--steps', '40', '-d', directory, ...cpu]
  command.push(...set('checkpoint.every=10', 'checkpoint.keep=9'))
  await murmur(...command)
  const expected = await opened(join(directory, 'checkpoints'))
  const removeLast = (): void => rmSync(checkpointsIn(directory).at(-1)!)
  removeLast()
  await murmur(...command)
  const resumed = await opened(join(directory, 'checkpoints'))
  t.deepEqual([resumed.expert, resumed.state.parameters], [expected.expert, expected.state.parameters])

  removeLast()
  writeFileSync(join(stateFolderOf(checkpointsIn(directory).at(-1)!), 'expert.safetensors'), 'cut short')
  await t.throwsAsync(opened(directory), { code: 'CHECKPOINT_INVALID', message: /expert\.safetensors/ })
  t.regex((await murmur(...command, '--json')).stdout, /"checkpoint-damaged"/)
})

test.serial('a rollback takes each site back to the expert that it had then', async t => {
  const directories = [folderWith({}), folderWith({})] as const
  const rare = set('checkpoint.every=1000000', 'checkpoint.keep=9', 'evaluation.every=1000000', 'schedule.warmup=0')
  const sites = await twoSites(...directories, '--steps', '1000000', ...rare)
  t.teardown(() => Promise.allSettled(sites.map(site => site.stop())).then(() => {}))
  const hasLogged = (pattern: RegExp) => async () =>
    directories.every(each => globSync(join(each, 'events.jsonl')).some(log => pattern.test(readFileSync(log, 'utf8'))))
  await until(hasLogged(/"type":"step","step":40,/))
  // The first checkpoint is written in the background.
  await until(async () => directories.every(each => checkpointsIn(each).length > 0))
  await murmur('rollback', directories[0], '--to', checkpointsIn(directories[0])[0]!)
  await until(hasLogged(/"work-given-up".*"type":"checkpoint"/s))
  for (const directory of directories) {
    const abandoned = await opened(dirname(checkpointsIn(directory, 'own-model')[0]!))
    const present = await opened(join(directory, 'checkpoints'))
    t.is(present.state.progress?.modelVersion?.rollbacks, 1)
    t.true(sizeOf(present) < 0.5 * sizeOf(abandoned), `${sizeOf(present)} and ${sizeOf(abandoned)}`)
  }
})
