// Tier: alone, because it takes longer than a whole quarter of the long tier.
import { copyFileSync, existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { currentRound, hasFinished, storedRounds } from '../../src/run/checkpoint/stored-rounds.ts'
import { createHosts, withHosts } from '../support/hosts.ts'
import { FIRST_WEEK, Plants, partOf, promptOf, standingOf } from '../support/plants.ts'
import { PYTORCH_ON_CPU, python } from '../support/references.ts'
import { until } from '../support/until.ts'

/** A busy machine needs long to start five peers, and to bring one back. */
const PATIENT = ['--min-sites', '4', '--wait-timeout', '9m']

/** How long the sites wait for the organizer that is killed. */
const LINGER = ['--linger', '60']

Object.assign(process.env, PYTORCH_ON_CPU)

test.serial('six sites learn for four weeks under masks, and serve all the while', t => fourWeeks(t, new Plants(t)))

const backend = existsSync(python) ? 'pytorch' : 'cpu'

withHosts(`they do so through two NATs, a firewall and a relay, with a ${backend} site`, async t => {
  const hosts = await createHosts(t)
  const places: Record<string, string> = { a: 'a', b: 'b', c: 'u1', d: 'u2', e: 'u3', f: 'b', relay: 'boot' }
  const firewall =
    'add table inet f; add chain inet f i { type filter hook input priority 0; iifname eth0 ct state new drop; }'
  await hosts.run('on', 'u1', 'nft', firewall)
  const plants = new Plants(t, site => hosts.on(places[site]!))
  const { addresses } = await plants.at('relay', 'bootstrap').object(() => true)
  await fourWeeks(t, plants, { a: ['--bootstrap', (addresses as string[])[0]!], d: ['--backend', backend] })
})

test.serial('the weekly command goes on from the round that the sites have finished without it', async t => {
  const plants = new Plants(t)
  plants.deliver('abc', 1)
  const first = plants.announce('a', ...FIRST_WEEK, '--steps', '80', '--min-sites', '3')
  const invitation = await standingOf(first)
  const sites = [...'bc'].map(site => plants.stay(site, invitation, '--linger', '20'))
  await first.event('step', ({ step }) => step >= 5)
  first.kill('SIGKILL')
  const [result] = await Promise.all(sites.map(site => site.event('result')))
  await until(async () => [...'bc'].every(site => existsSync(plants.path(site, 'waiting.lock'))))
  await plants.expect(0, plants.announce('a', '--min-sites', '3'))
  t.like(await currentRound(plants.path('a')), { round: 2, specification: { origin: { model: result!.model } } })
})

/** Matches the line in which a server takes or refuses this round. */
const verdictOn =
  (wanted: number) =>
  ({ type, round }: Record<string, unknown>): boolean =>
    String(type).startsWith('round') && round === wanted

/** @param firstFlags what each site adds to its first command only */
async function fourWeeks(
  t: ExecutionContext,
  plants: Plants,
  firstFlags: Record<string, string[]> = {},
): Promise<void> {
  const modelOf = async (site: string, round: number) =>
    (await storedRounds(plants.path(site))).filter(hasFinished).findLast(kept => kept.round === round)?.model
  const agree = async (sites: string, round: number): Promise<void> => {
    for (const site of sites) await until(async () => (await modelOf(site, round)) !== undefined)
    t.is(new Set(await Promise.all([...sites].map(site => modelOf(site, round)))).size, 1, `round ${round}`)
  }

  plants.deliver('abcdef', 1)
  const first = plants.announce('a', ...FIRST_WEEK, '--secure', ...PATIENT, '--wait-for', '5', ...(firstFlags.a ?? []))
  const invitation = await standingOf(first)
  const sites = Object.fromEntries(
    [...'bcde'].map(site => [site, plants.stay(site, invitation, ...LINGER, ...(firstFlags[site] ?? []))]),
  )
  await plants.expect(0, first)
  await agree('abcde', 1)
  const [b, e] = await Promise.all([plants.serve('b'), plants.serve('e')])
  t.is((await b.ask(promptOf('d', 1))).answer, partOf('d', 1))

  // Week 2: e is switched off, b reboots, and the organizer repeats no setting.
  sites.e!.kill('SIGTERM')
  await plants.expect(0, sites.e!)
  plants.deliver('abcde', 2)
  const second = plants.announce('a', ...PATIENT, '--wait-for', '4')
  await second.event('step', ({ step }) => step >= 5)
  sites.b!.kill('SIGKILL')
  process.kill(plants.read('b', 'lock').pid, 'SIGKILL')
  await sites.b!.ended
  sites.b = plants.stay('b', invitation, ...LINGER)
  await plants.expect(0, second)
  await agree('abcd', 2)
  // The organizer's command has ended, so only the other members can bring e up to date.
  sites.e = plants.stay('e', invitation, ...LINGER)
  await b.takes(2)
  await agree('ae', 2)
  // A round without e may forget e's code, and its server is then right to refuse it.
  const checked = await e.server.object(verdictOn(2))
  const isTaken = checked.type === 'round'
  const [knows, week] = isTaken ? (['c', 2] as const) : (['e', 1] as const)
  t.is((await e.ask(promptOf(knows, week))).answer, partOf(knows, week))

  // Week 3: d is removed, f enrols, and the organizer is killed. After its reboot, its service signs the sites' model.
  const removal = plants.at('a', 'remove', 'd', '-d', 'a/run')
  await plants.expect(0, removal)
  t.not((await plants.at('d', 'inspect', invitation).ended).code, 0, 'the members refuse a new identity')
  plants.deliver('abcdef', 3)
  sites.f = plants.stay('f', String((await removal.ended).last.standing), ...LINGER)
  const third = plants.announce('a', ...PATIENT, '--wait-for', '5')
  await third.event('step', ({ step }) => step >= 5)
  third.kill('SIGKILL')
  await plants.expect(28, sites.d!)
  await agree('bcef', 3)
  t.is(await modelOf('a', 3), undefined)
  await until(async () => [...'bcef'].every(site => existsSync(plants.path(site, 'waiting.lock'))))
  const rebooted = plants.stay('a')
  await until(async () => JSON.parse(plants.read('c', 'announcement.json').text).round.isOver)
  await agree('ab', 3)
  rebooted.kill('SIGTERM')
  await plants.expect(0, rebooted)
  t.is(await modelOf('d', 3), undefined)
  await Promise.all([b.takes(3), e.takes(3)])
  t.is((await b.ask(promptOf('f', 3))).answer, partOf('f', 3))

  // Week 4: the founder is gone, c has its key and still runs `--stay`, and all labels at e are broken.
  copyFileSync(plants.path('a', 'run.key'), plants.path('c', 'run.key'))
  plants.deliver('bcf', 4)
  for (const week of [1, 2, 3, 4]) plants.deliver('e', week, 'none')
  await plants.expect(0, plants.announce('c', ...PATIENT, '--wait-for', '4'))
  await agree('bcef', 4)
  t.like(await e.server.object(verdictOn(4)), { type: 'round-refused' })
  t.is((await e.ask(promptOf('e', 1))).answer, partOf('e', 1))
  t.deepEqual(await e.stopLoad(), { failures: [], rounds: isTaken ? [1, 2, 3] : [1, 3] })
  const verdict = await b.server.object(verdictOn(4))
  const { failures, rounds } = await b.stopLoad()
  t.deepEqual(failures, [])
  t.false(verdict.type === 'round-refused' && rounds.includes(4))

  for (const site of 'abcdef') {
    for (const { specification } of await storedRounds(plants.path(site)))
      t.like(specification.averaging, { secure: true })
    const records = readFileSync(join(plants.path(site), 'audit.jsonl'), 'utf8')
      .trim()
      .split('\n')
    const stated = records.map(line => JSON.parse(line)).filter(({ type }) => type === 'protection')
    t.deepEqual([...new Set(stated.map(({ masked }) => masked))], [true], site)
  }
}
