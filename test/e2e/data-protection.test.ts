import { appendFileSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { readCheckpoint } from '../../src/run/checkpoint/checkpoint.ts'
import { writePersonalDetails } from '../../src/run/own-data/details-record.ts'
import { fileWith, folderWith, jsonl } from '../support/data-files.ts'
import { murmurInProcess } from '../support/murmur-in-process.ts'
import { spawnMurmur } from '../support/murmur-process.ts'
import { tinyModelFolder } from '../support/tiny-model-folder.ts'

const LOCAL = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--no-relay', '--threads', '1', '--wait-for', '2']

function site(name: string) {
  const rows = Array.from({ length: 40 }, (_, i) => ({ prompt: `${i} ${name}`, completion: 'x' }))
  const directory = folderWith({})
  return { directory, args: [...LOCAL, '--name', name, '-d', directory, '--data', fileWith('data.jsonl', jsonl(rows))] }
}

const printed = async (...args: string[]) => (await murmurInProcess(...args).ended).stdout

test('a private site whose budget ends early holds nobody up, and report, card and audit log state what it spent', async t => {
  const [clinic, shop] = [site('clinic'), site('shop')]
  const start = ['start', '--base', await tinyModelFolder(t), '--steps', '12', '--batch', '4', ...clinic.args]
  const founder = spawnMurmur(t, [...start, '--privacy', 'epsilon=2,noise=1,signal=0'])
  const joiner = spawnMurmur(t, ['join', (await founder.listening()).invitations[0]!, ...shop.args])
  for (const { ended } of [founder, joiner]) t.is((await ended).code, 0, (await ended).err)
  const { step, privacy } = founder.latest('step')!
  t.true(step < 12 && joiner.latest('step')!.step === 12, `${step}`)
  t.is(founder.latest('result')!.model, joiner.latest('result')!.model)
  const epsilon = Math.ceil(100 * privacy!.spent) / 100
  const guarantee = `epsilon ${epsilon}, delta 0.003`

  const completed = { of: 5, model: 2, base: 0 }
  await writePersonalDetails(clinic.directory, {
    found: { phone: 7 },
    replaced: true,
    trainedUnredacted: true,
    namesChecked: false,
    completed,
  })
  const findings =
    /7 phone numbers found.*earlier steps trained on the originals.*Of 5 details, the model completes 2, and its base 0/s
  const text = await printed('report', clinic.directory)
  t.log(text)
  t.regex(text, findings)
  t.regex(
    text,
    new RegExp(
      `at clinic:.*not masked.*${guarantee}.*shop \\(.+\\): member, \\d+ exchanges.*Withheld +Validation`,
      's',
    ),
  )
  t.regex(await printed('report', shop.directory), /Differential privacy +Off/)

  const page = async (...flags: string[]) => {
    const file = join(folderWith({}), 'report.html')
    await printed('report', clinic.directory, '--html', file, ...flags)
    return readFileSync(file, 'utf8')
  }
  t.regex(await page(), new RegExp(`all-reduce.*${guarantee}`, 's'))
  t.notRegex(await page(), /phone number|completes|127\.0\.0\.1/)
  t.regex(await page('--internal'), findings)

  const folder = join(folderWith({}), 'model')
  await printed('export', shop.directory, '--huggingface', folder)
  t.regex(readFileSync(join(folder, 'README.md'), 'utf8'), new RegExp(`not masked.*1 of 2 sites.*${guarantee}`, 's'))
  const logged = `protection ${JSON.stringify({ masked: false, privacy: { epsilon, delta: 0.003 } })}`
  t.true((await printed('audit', 'show', clinic.directory)).includes(logged))

  const { id } = JSON.parse(await printed('report', clinic.directory, '--json', '--internal')).protection
  t.false(id in (await readCheckpoint(join(clinic.directory, 'best'))).state.progress!.validation!)
  t.true(JSON.parse(readFileSync(join(clinic.directory, 'baseline.json'), 'utf8')).bestLoss > 0)

  const sharing = await spawnMurmur(t, [...start, '--web', '127.0.0.1:0', '--share-text']).ended
  t.is(sharing.code, 2)
  t.regex(sharing.err, /--share-text .* --privacy/)

  appendFileSync(join(clinic.directory, 'audit.jsonl'), '{}\n')
  t.regex(
    await printed('report', clinic.directory),
    /There may be others: the audit log is missing or has been altered/,
  )
})
