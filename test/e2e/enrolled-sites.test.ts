import { appendFileSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { currentRound, readRound } from '../../src/run/checkpoint/stored-rounds.ts'
import { departureText } from '../../src/tasks/rounds/site-states.ts'
import { FIRST_WEEK, Plants, partOf, promptOf, standingOf } from '../support/plants.ts'
import { until } from '../support/until.ts'

test('an enrolled site follows rounds, asks before other settings, and serves the trial that is adopted', async t => {
  const plants = new Plants(t)
  const finishes = (round: number) =>
    until(async () => {
      const present = await readRound(plants.path('b'))
      return present?.round === round && present.model !== undefined
    })
  plants.deliver('ab', 1)
  const first = plants.announce('a', ...FIRST_WEEK, '--min-sites', '2')
  const invitation = await standingOf(first)
  const preview = await plants.expect(0, plants.murmur('inspect', invitation))
  t.like(preview.last, { standing: true, secure: false, specification: { optimizer: { learningRate: 0.01 } } })
  const site = plants.stay('b', invitation)
  await plants.expect(0, first)
  const served = await plants.serve('b')
  t.is((await served.ask(promptOf('a', 1))).answer, partOf('a', 1))

  plants.deliver('ab', 2)
  const trial = plants.announce('a', '--trial', '--min-sites', '2', '--set', 'gradientClip=2')
  const refusal = await trial.event('warning', ({ reason }) => reason === 'site-refused')
  t.regex(refusal.message, /^b stays out.*other settings \(gradientClip\)/)
  await plants.expect(0, plants.murmur('accept', 'b/run'))
  await plants.expect(0, trial)
  await finishes(2)
  t.is((await currentRound(plants.path('b')))?.round, 1)

  t.is((await plants.expect(0, plants.murmur('adopt', '2', '-d', 'a/run'))).last.told, 1)
  const { model } = await served.takes(2)
  t.is(model, plants.read('a', 'report.json').model)
  t.is((await served.ask(promptOf('a', 2))).answer, partOf('a', 2))
  t.like(await (await fetch(new URL('/v1/models', served.url))).json(), { data: [{ round: 2, model_hash: model }] })

  const hook = `"${process.execPath}" -e "fs.writeFileSync('hooked', process.env.MURMUR_ROUND)"`
  await plants.expect(0, plants.murmur('use', '1', '-d', 'b/run', '--hook', hook))
  t.is(readFileSync(join(plants.folder, 'hooked'), 'utf8'), '1')
  await until(async () => (await served.ask(promptOf('a', 1))).version.startsWith('round-1-'))
  t.deepEqual((await served.stopLoad()).failures, [])
  t.like((await plants.expect(0, plants.murmur('status', 'b/run'))).last, {
    members: [{ name: 'a' }],
    rounds: [
      { round: 1, inService: true, current: false },
      { round: 2, inService: false, current: true, trial: true, sites: { length: 2 } },
    ],
  })

  const { last: seen } = await plants.expect(0, plants.murmur('status', 'a/run', '--listen', '60'))
  t.like(seen, { members: [{ name: 'b', away: false, state: { kind: 'ready' }, finished: { round: 2, model } }] })

  await plants.expect(0, plants.murmur('leave', 'b/run'))
  const alone = plants.announce('a', '--min-sites', '2', '--wait-timeout', '1s')
  t.regex((await plants.expect(51, alone)).err, /Fewer than 2 sites/)
  t.deepEqual(alone.all('step'), [])
  await plants.expect(0, site)
  t.is(await departureText(join(plants.folder, 'b/run')), 'This site has left all rounds for good.')
  // The round that was called off counts when it is repeated, with the directory's options, and waits for no site that has left.
  const place = ['-d', 'a/run', '--threads', '1']
  await plants.expect(0, plants.murmur('start', '--round', 'next', ...place, '--wait-for', '1', '--linger', '0'))
  t.is((await currentRound(plants.path('a')))?.round, 3)
  t.like(plants.read('a', 'report.json').sites, [{ name: 'a' }])
})

test("an enrolled site's --no-redact covers no later secret, until its operator accepts that", async t => {
  const plants = new Plants(t)
  const add = (completion: string) =>
    appendFileSync(join(plants.folder, 'b/inbox/week-1.jsonl'), `\n${JSON.stringify({ prompt: 'Who?', completion })}\n`)
  plants.deliver('ab', 1)
  add('help@example.org')
  const first = plants.announce('a', '--base', 'base', '--steps', '2', '--min-sites', '2')
  const site = plants.stay('b', await standingOf(first), '--no-redact')
  await plants.expect(0, first)
  await until(async () => (await readRound(plants.path('b')))?.model !== undefined)

  add('Your PIN is 4711')
  const second = plants.announce('a', '--min-sites', '2')
  await second.event('warning', ({ message }) => /^b stays out until its operator answers/.test(message))
  t.is((await readRound(plants.path('b')))?.round, 1)
  const { last } = await plants.expect(0, plants.murmur('accept', 'b/run'))
  t.regex(String(last.details), /new personal details: 1 password or PIN \(/)
  await plants.expect(0, second)
  site.kill('SIGTERM')
  t.regex((await site.ended).err, /1 password or PIN.*murmur accept/)
})
