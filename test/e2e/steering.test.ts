import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'

const PEER = [
  '--listen',
  '127.0.0.1:0',
  '--no-mdns',
  '--no-relay',
  '--threads',
  '1',
  '--cpu-share',
  '10%',
  '--wait-for',
  '5',
]

test('sites are removed, leave and resume, and a founder that has left ends the run', async t => {
  const { folder, yaml, text } = await runFolder(t, {
    sites: {},
    steps: 20_000,
    evaluation: { every: 20, batches: 1 },
    model: { layers: 1, width: 8, heads: 1, context: 8 },
    heartbeat: { interval: 1, timeout: 20 },
  })
  const at = (name: string): string => join(folder, name)
  const site = (name: string, ...command: string[]) =>
    spawnMurmur(t, [...command, ...PEER, '--wait-timeout', '9m', '--data', text, '--name', name, '-d', at(name)])
  const murmur = (...args: string[]) => spawnMurmur(t, args).ended
  const x = site('x', 'start', yaml)
  const [invitation] = (await x.listening()).invitations
  const enter = (name: string) => site(name, 'join', invitation!)
  const [y, z, lost, tired] = [enter('y'), enter('z'), enter('lost'), enter('tired')]
  await Promise.all([lost, tired].map(peer => peer.event('step', ({ step }) => step >= 5)))
  lost.kill('SIGKILL')
  tired.kill('SIGINT')
  await x.event('waiting', ({ wait }) => wait?.reason === 'away')
  t.regex(JSON.stringify((await murmur('status', invitation!)).last.health), /Waiting for .*(lost|tired).* away/)

  t.regex((await murmur('remove', 'nobody', '-d', at('x'))).err, /^murmur: .*this directory knows .*lost.*\n$/)
  t.regex((await murmur('stop', at('y'))).err, /lacks the key/)
  t.like(await murmur('remove', 'lost', '-d', at('x')), { code: 0, last: { revoked: (await lost.listening()).peer } })
  t.regex((await murmur('snapshot', invitation!, '-d', at('taken'))).err, /closed to newcomers/)
  t.is((await murmur('status', readFileSync(at('x/invitations.txt'), 'utf8').split('\n')[0]!)).code, 0)
  await tired.ended
  const stood = x.latest('step')!.step
  t.true(Number((await murmur('leave', at('tired'))).last.told) > 0)
  await x.event('step', ({ step }) => step > stood + 40)

  y.kill('SIGINT')
  await y.ended
  const kept = Number((await murmur('rollback', at('x'))).last.step)
  for (const peer of [x, z]) await peer.event('incident', ({ kind }) => kind === 'rollback')
  t.true(kept >= 20)
  t.like(x.latest('incident'), { kind: 'rollback', step: kept })
  await murmur('leave', at('x'))
  t.like(await Promise.all([x.ended, y.ended]), [{ code: 0 }, { code: 0 }])
  const again = enter('y')
  const address = async (peer: typeof y) => (await peer.listening()).invitations[0]!.split(/[,#]/)[0]
  t.is(await address(again), await address(y))
  await again.event('step', ({ step }) => step > x.latest('step')!.step + 40)

  t.true(Number((await murmur('stop', at('x'))).last.told) > 0)
  for (const peer of [again, z]) {
    t.like(await peer.ended, {
      code: 0,
      last: { result: { finalMean: true, remedy: null }, report: { stoppedBy: 'organizer' } },
    })
    const waits = peer.all('warning').filter(({ reason }) => reason === 'site-dropped')
    t.deepEqual(waits, [])
  }
  t.true(again.all('incident').some(({ kind }) => kind === 'rollback'))
  t.is((await murmur('evaluate', join(at('z'), 'best'))).code, 0)
  t.is(again.latest('result')!.model, z.latest('result')!.model)
  t.deepEqual(again.latest('result')!.missing, z.latest('result')!.missing)
  const audits = ['x', 'y', 'z', 'tired'].map(name => spawnMurmur(t, ['audit', 'show', at(name)]))
  await Promise.any(audits.map(audit => audit.object(({ type }) => type === 'transfers')))
})
