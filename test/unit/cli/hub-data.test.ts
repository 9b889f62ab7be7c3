import { globSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { fileWith, folderWith, inputs } from '../../support/data-files.ts'
import { type Files, filesIn, listen, MockHub, REPOSITORY } from '../../support/mock-hub.ts'
import { murmurInProcess } from '../../support/murmur-in-process.ts'

const NAME = `hf://datasets/${REPOSITORY}`
const CPU = ['--backend', 'cpu', '--threads', '1']

const murmur = (...args: string[]) => murmurInProcess(...args).ended
const count = async (name: string): Promise<number> => JSON.parse((await murmur('data', name, '--json')).stdout).count
const splitsIn = (folder: string): Files =>
  Object.fromEntries(
    Object.entries(filesIn(join(inputs, 'meaning/splits'))).map(([name, bytes]) => [`${folder}/${name}`, bytes]),
  )

/** The mock's repository, under the routes of a data set only. */
async function serveDataSet(t: ExecutionContext, files: Files): Promise<void> {
  const env = (await MockHub.start(t, { 'README.md': Buffer.from('A card.'), ...files })).machine()
  const front = await listen(t, ({ url = '' }, response) => {
    const path = url.replace(/^\/api\/datasets\//, '/api/models/').replace(/^\/datasets\//, '/')
    response.writeHead(path === url ? 404 : 307, { location: env.HF_ENDPOINT + path }).end()
  })
  Object.assign(process.env, env, { HF_ENDPOINT: front })
}

test.serial('a Hub data set is trained and evaluated by its splits, and trained examples are reported', async t => {
  await serveDataSet(t, splitsIn('data'))
  const run = folderWith({})
  const base = join(inputs, '../stored/d400c9fe/base')
  const trained = await murmur(
    'train',
    '--base',
    base,
    '--set',
    `data.paths=${NAME}`,
    '--steps',
    '1',
    '-d',
    run,
    ...CPU,
  )
  t.regex(trained.stderr, /8 for training, 2 for validation/)
  t.regex(trained.stderr, /test split/)
  const tested = await murmur('evaluate', run, '--data', NAME, ...CPU)
  t.regex(tested.stdout, /of 2 examples/)
  t.notRegex(tested.stderr, /were trained on/)
  const { stderr } = await murmur('evaluate', run, '--data', join(inputs, 'meaning/lists.csv'), ...CPU)
  t.regex(stderr, /8 of these 12 examples were trained on/)
  const lines = (name: string): string[] =>
    readFileSync(join(inputs, 'meaning/splits', name), 'utf8')
      .trim()
      .split('\n')
  const overlapping = fileWith('new.jsonl', [...lines('test.jsonl'), lines('train.jsonl')[0]].join('\n'))
  for (const more of [[], [base]]) {
    const { stdout } = await murmur('evaluate', run, ...more, '--data', overlapping, '--json', ...CPU)
    t.like(JSON.parse(stdout), { examples: 2, skipped: 1 })
  }
})

test.serial('subsets are chosen by the user, and only a complete download is used offline', async t => {
  await serveDataSet(t, { ...splitsIn('de'), ...splitsIn('en') })
  await t.throwsAsync(count(NAME), { code: 'USAGE', message: /several folders \(de, en\)/ })
  await t.throwsAsync(count(`${NAME}s`), { code: 'CORPUS_MISSING', message: /^Found no data set acme/ })
  await t.throwsAsync(count(`${NAME}/../x`), { code: 'USAGE' })
  t.deepEqual([await count(`${NAME}@main/en/`), await count(`${NAME}/de/train.*`)], [8, 8])
  process.env.HF_HUB_OFFLINE = '1'
  t.is(await count(`${NAME}/en`), 8)
  await t.throwsAsync(count(`${NAME}/de`), { code: 'CORPUS_MISSING', message: /HF_HUB_OFFLINE/ })
})

test.serial('a data set that a login fetched is closed to other users', async t => {
  await serveDataSet(t, splitsIn('data'))
  const cache = folderWith({})
  Object.assign(process.env, { HF_TOKEN: 'hf_own', HF_HUB_OFFLINE: '0', HF_HUB_CACHE: cache })
  t.is(await count(NAME), 8)
  if (process.platform !== 'win32') t.is(statSync(globSync(join(cache, 'datasets--*'))[0]!).mode & 0o077, 0)
})
