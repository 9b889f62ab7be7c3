import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import type { RunReport } from '../../src/core/events/run-report.ts'
import { hashOfModel } from '../../src/peer/training/report/scorecard.ts'
import { readCheckpoint } from '../../src/run/checkpoint/checkpoint.ts'
import { findChromium, launchChromium } from '../support/browser.ts'
import { fileWith, folderWith, jsonl } from '../support/data-files.ts'
import { inBrowser } from '../support/in-browser.ts'
import { murmurInProcess } from '../support/murmur-in-process.ts'
import { type MurmurProcess, spawnMurmur } from '../support/murmur-process.ts'
import { tinyModelFolder } from '../support/tiny-model-folder.ts'

const LOCAL = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--no-relay', '--threads', '1', '--allow-missing']

const examples = (prompt: string, completion: (i: number) => string, length: number, first = 0) =>
  fileWith(
    'data.jsonl',
    jsonl(Array.from({ length }, (_, i) => ({ prompt: `${first + i} ${prompt}`, completion: completion(i) }))),
  )

/** Every fourth validation example expects an answer that was never taught. */
function site(name: string, prompt: string, answer: string, size: number, held: number) {
  const directory = folderWith({})
  const validation = examples(prompt, i => (i % 4 === 0 ? `${answer}q` : answer), held, 200)
  const data = ['--data', examples(prompt, () => answer, size, 100), '--validation', validation]
  return { directory, validation, args: [...LOCAL, '--name', name, '-d', directory, ...data] }
}

const printed = async (...args: string[]) => (await murmurInProcess(...args).ended).stdout
const reportOf = async (directory: string): Promise<RunReport> =>
  JSON.parse(await printed('report', directory, '--json'))
const modelOf = async (directory: string) =>
  hashOfModel((await readCheckpoint(join(directory, 'checkpoints'))).state.parameters)

async function succeed(t: ExecutionContext, ...peers: MurmurProcess[]) {
  for (const { ended } of peers) t.is((await ended).code, 0, (await ended).err)
}

test.serial('unequal sites report what `evaluate` measures, also a late one, and one keeps its numbers', async t => {
  const base = await tinyModelFolder(t)
  const [lab, late, shy] = [
    site('lab', 'cat', 'x', 90, 32),
    site('late', 'dog', 'y', 20, 8),
    site('shy', 'hen', 'z', 40, 4),
  ]
  const founder = spawnMurmur(t, [
    'start',
    '--base',
    base,
    '--steps',
    '200',
    '--learning-rate',
    '0.01',
    '--wait-for',
    '2',
    ...lab.args,
  ])
  const [invitation] = (await founder.listening()).invitations
  const slow = spawnMurmur(t, ['join', invitation!, '--no-share-metrics', '--cpu-share', '20%', ...shy.args])
  await slow.event('step', ({ step }) => step >= 20)
  slow.kill('SIGSTOP')
  await founder.event('warning', ({ reason }) => reason === 'site-away')
  const joiner = spawnMurmur(t, ['join', invitation!, ...late.args])
  await joiner.event('evaluation').finally(() => slow.kill('SIGCONT'))
  await succeed(t, founder, slow, joiner)

  const report = await reportOf(lab.directory)
  t.log(await printed('report', lab.directory))
  t.deepEqual(await reportOf(late.directory), report)
  t.is(report.model, await modelOf(shy.directory))
  t.like(report.sites, [
    { name: 'lab', examples: 90, after: { count: 32 } },
    { name: 'late', examples: 20, measuredLate: false, after: { count: 8 } },
    { name: 'shy', withheld: true, before: null, after: null },
  ])
  t.true(report.sites[1]!.steps! <= 185)
  for (const [i, { validation }] of [lab, late].entries()) {
    const { before, after } = report.sites[i]!
    for (const [score, model] of [
      [before!, base],
      [after!, lab.directory],
    ] as const) {
      const measured = JSON.parse(await printed('evaluate', model, '--data', validation, '--json'))
      t.true(Math.abs(score.loss! - measured.validationLoss) < 1e-3, `${score.loss}, ${measured.validationLoss}`)
      t.is(score.exactMatch, measured.metrics.exactMatch)
    }
    t.true(after!.loss! < before!.loss!)
  }
  t.true(report.sites[0]!.after!.exactMatch! > 0)
  t.regex(await printed('report', lab.directory), /Too few validation examples at late /)

  t.true(founder.all('status').every(({ name, loss }) => name !== 'shy' || loss === null))
  t.is((await reportOf(shy.directory)).sites[2]!.after?.count, 4)
  const page = join(shy.directory, 'report.html')
  await printed('report', shy.directory, '--html', page)
  t.regex(readFileSync(page, 'utf8'), /shy<\/th><td[^>]*>40<\/td>(<td[^>]*>\d+%<\/td>){1,2}<td[^>]*>-<\/td>/)

  const card = async (...flags: string[]) => {
    const folder = join(folderWith({}), 'model')
    await printed('export', shy.directory, '--huggingface', folder, ...flags)
    return readFileSync(join(folder, 'README.md'), 'utf8')
  }
  const anonymous = await card()
  t.regex(anonymous, /Training examples \| 150 .*\| total \| 110 .* 0\/40 /s)
  t.notRegex(anonymous, /\b(lab|late|shy)\b/)
  t.false(anonymous.includes(base))
  t.regex(await card('--site-names'), /\| late \| 20 /)
})

test.serial('a site that missed the end gets the final model and the report from a restarted keeper', async t => {
  const [lab, laptop, host] = [site('lab', 'cat', 'x', 90, 8), site('laptop', 'dog', 'y', 20, 8), folderWith({})]
  const run = ['--base', await tinyModelFolder(t), '--steps', '200', '--wait-for', '2', '--linger', '8']
  const founder = spawnMurmur(t, ['start', ...run, ...lab.args])
  const [invitation] = (await founder.listening()).invitations
  const env = { XDG_CACHE_HOME: folderWith({}) }
  const keep = () =>
    spawnMurmur(t, ['join', invitation!, '--no-train', '--name', 'host', '-d', host, ...LOCAL], { env })
  const first = keep()
  await first.event('checkpoint')
  t.is(founder.latest('step'), undefined, 'a keeper does not complete the quorum')
  const away = spawnMurmur(t, ['join', invitation!, '--cpu-share', '20%', ...laptop.args])
  await away.event('step', ({ step }) => step >= 20)
  away.kill('SIGINT')
  await succeed(t, away, founder)
  first.kill('SIGINT')
  await succeed(t, first)
  const model = await modelOf(lab.directory)
  t.is(await modelOf(host), model)

  const second = keep()
  const [again] = (await second.listening()).invitations
  await second.event('report')
  await succeed(t, spawnMurmur(t, ['join', again!, '--wait-for', '2', ...laptop.args]))
  t.is(await modelOf(laptop.directory), model)
  t.true(existsSync(join(laptop.directory, 'own-model')))
  const report = await reportOf(laptop.directory)
  t.like(report.sites, [
    { name: 'lab', missing: null, after: { count: 8 } },
    { name: 'laptop', missing: 'absent', otherModel: false, before: { count: 8 }, after: { count: 8 } },
  ])
  t.is(report.sites.length, 2)
  t.deepEqual(await reportOf(host), report)
  const newcomer = site('newcomer', 'hen', 'z', 20, 4)
  await succeed(t, spawnMurmur(t, ['join', again!, ...newcomer.args]))
  t.is(await modelOf(newcomer.directory), model)
  t.like((await reportOf(host)).sites[2], { name: 'newcomer', share: 0, missing: 'late', measuredLate: true })
  second.kill('SIGINT')
  await succeed(t, second)
})

inBrowser('the dashboard opens a finished run on its result, with names as text', async t => {
  const [directory, data] = [folderWith({}), examples('cat', () => 'x', 40)]
  await printed(
    'train',
    '--base',
    await tinyModelFolder(t),
    '--data',
    data,
    '--steps',
    '3',
    '--name',
    'lab',
    '-d',
    directory,
  )
  const events = join(directory, 'events.jsonl')
  writeFileSync(events, readFileSync(events, 'utf8').replace(/("type":"report".*)"lab"/, '$1"<b>lab</b>"'))
  const { url } = await spawnMurmur(t, ['dashboard', directory, '--port', '0']).object(object => 'url' in object)
  const browser = await launchChromium(findChromium()!)
  t.teardown(() => browser.close())
  const page = await browser.newPage()
  await page.goto(String(url))
  await page.locator('#result tbody').waitFor()
  t.is(await page.locator('#result tbody th').textContent(), '<b>lab</b>')
  t.regex((await page.locator('#result').textContent())!, /0\/4 \(0%\) → .*Too few validation examples at <b>/)
  const graphHeight = async () => (await page.locator('#sky').boundingBox())!.height
  const besideResult = await graphHeight()
  await page.locator('#result summary').click()
  t.true(besideResult >= (await graphHeight()), 'the result takes no room from the graph')
})

test.serial(
  'sparse LoRA sites, one of them private, leave one model with their keeper and begin the next round',
  async t => {
    const [lab, clinic, host] = [site('lab', 'cat', 'x', 90, 8), site('clinic', 'dog', 'y', 90, 8), folderWith({})]
    const run = [
      '--base',
      await tinyModelFolder(t),
      '--steps',
      '40',
      '--wait-for',
      '2',
      '--set',
      'averaging.algorithm=sparse',
    ]
    const reports: RunReport[] = []
    for (const round of [1, 2]) {
      const founder = spawnMurmur(t, ['start', ...run, '--round', `${round}`, ...lab.args])
      const [invitation] = (await founder.listening()).invitations
      const keeper = spawnMurmur(t, ['join', invitation!, '--no-train', '-d', host, ...LOCAL])
      await keeper.event('state', ({ state }) => state === 'serving')
      const joiner = spawnMurmur(t, [
        'join',
        invitation!,
        '--privacy',
        `epsilon=${20 * round},signal=0`,
        ...clinic.args,
      ])
      await succeed(t, founder, joiner)
      keeper.kill('SIGINT')
      await succeed(t, keeper)
      reports.push(await reportOf(lab.directory))
      for (const directory of [lab.directory, clinic.directory, host])
        t.is(await modelOf(directory), reports.at(-1)!.model)
      t.true(joiner.all('exchange').some(({ role, outcome }) => role === 'initiator' && outcome === 'ok'))
    }
    const [first, second] = reports.map(({ sites }) => sites.find(({ name }) => name === 'lab')!)
    t.true(first!.after!.loss! < first!.before!.loss!)
    t.true(Math.abs(second!.before!.loss! - first!.after!.loss!) < 1e-4)
  },
)
