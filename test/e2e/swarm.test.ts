// Tier: quick, so that `npm test` has one real swarm.
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { type MurmurProcess, okWith, spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'

/** Peers as their users run them: real processes that find each other over libp2p on the loopback interface. */

const NETWORK = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--no-relay']

/** Ctrl-C, and what must follow: the end, a checkpoint of the last step, no error. */
async function stopPolitely(t: ExecutionContext, peer: MurmurProcess): Promise<number> {
  peer.kill('SIGINT')
  const { code, err, last } = await peer.ended
  t.is(code, 0, err.slice(-2000))
  const { step } = peer.latest('step')!
  t.is(peer.latest('checkpoint')!.step, step)
  t.like(last, { type: 'summary', step })
  t.is(peer.latest('state')!.state, 'stopped')
  t.regex(err, /^To resume, run the same command again$/m)
  return step
}

test.serial('a swarm lives on when a peer is killed, takes in a late one, is stopped and resumed', async t => {
  const { folder, yaml, text } = await runFolder(t)
  const begin = (...args: string[]) => spawnMurmur(t, [...args, ...NETWORK], { isCold: true })
  const startA = () => begin('start', yaml, '--directory', join(folder, 'a'))
  const joinAs = (name: string, invitation: string) =>
    begin('join', invitation, '--data', text, '--directory', join(folder, name))

  const a = startA()
  const { peer: idA, invitations } = await a.listening()
  const invitation = invitations[0]!
  const [b, c] = [joinAs('b', invitation), joinAs('c', invitation)]
  const [{ peer: idB, invitations: invitationsOfB }, { peer: idC }] = await Promise.all([b.listening(), c.listening()])
  await Promise.all([
    a.event('exchange', okWith(idB)),
    a.event('exchange', okWith(idC)),
    b.event('exchange', okWith(idC)),
    c.event('exchange', okWith(idA)),
  ])

  // One dies at once.
  c.kill('SIGKILL')
  t.is((await c.ended).code, null)
  const losses = await Promise.all(
    [a, b].map(peer => peer.event('membership', ({ change, peer: who }) => change === 'lost' && who === idC)),
  )
  for (const [peer, other, { time, live }] of [
    [a, idB, losses[0]!],
    [b, idA, losses[1]!],
  ] as const) {
    t.is(live, 2)
    const { step } = peer.latest('step')!
    await peer.event('exchange', okWith(other, time))
    await peer.event('step', event => event.step > step + 20)
  }

  // One comes late, by another's invitation.
  const initial = (await a.event('evaluation')).loss
  await a.event('evaluation', ({ loss }) => loss < initial - 2)
  const d = joinAs('d', invitationsOfB[0]!)
  const first = await d.event('evaluation')
  const swarm = a.latest('evaluation')!.loss
  t.true(first.loss < swarm + 0.5, `the late peer begins at ${first.loss}, the swarm is at ${swarm}`)
  t.true(first.loss < initial - 1.5)
  t.true(first.step > 0)
  t.is((await d.event('step')).step, first.step + 1)
  const { peer: idD } = await d.listening()
  await d.event('exchange', ({ outcome }) => outcome === 'ok')

  // All leave politely.
  await stopPolitely(t, d)
  for (const peer of [a, b]) {
    const { change } = await peer.event('membership', event => event.peer === idD && event.change !== 'joined')
    t.is(change, 'left')
  }
  const stepB = await stopPolitely(t, b)
  await a.event('membership', ({ change, peer }) => change === 'left' && peer === idB)
  const stepA = await stopPolitely(t, a)
  const before = a.latest('evaluation')!.loss

  // And go on.
  const a2 = startA()
  const again = await a2.listening()
  t.is(again.peer, idA)
  t.is((await a2.event('step')).step, stepA + 1)
  const resumed = await a2.event('evaluation')
  t.is(resumed.step, stepA)
  t.true(Math.abs(resumed.loss - before) < 0.3, `${before} before, ${resumed.loss} after`)
  const b2 = joinAs('b', again.invitations[0]!)
  t.is((await b2.listening()).peer, idB)
  t.true((await b2.event('step')).step > stepB)
  await b2.event('exchange', okWith(idA))
  const stops = await Promise.all([stopPolitely(t, a2), stopPolitely(t, b2)])
  t.true(stops[0] > stepA && stops[1] > stepB)
  for (const name of ['a', 'c']) {
    const { code, err } = await spawnMurmur(t, ['audit', 'verify', join(folder, name)]).ended
    t.is(code, 0, err)
  }
})
