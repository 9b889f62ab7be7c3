import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { exitCodeOf } from '../../src/cli/terminal/exit-codes.ts'
import { invite } from '../../src/peer/rounds/invite.ts'
import { spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'

/** Who gets into a private run: real processes, as their users start them. */

const NETWORK = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--no-relay', '--quiet']

/** A clock that is two hours slow. */
const SLOW_CLOCK = 'const now = Date.now; Date.now = () => now() - 7_200_000'

async function printed(t: ExecutionContext, ...args: string[]): Promise<Record<string, unknown>> {
  const { code, err, last } = await spawnMurmur(t, args).ended
  t.is(code, 0, err)
  return last
}

test('a private run admits who is invited, until revoked, and tells all others why not', async t => {
  const { folder, yaml, text } = await runFolder(t)
  const at = (name: string) => ['--directory', join(folder, name)]
  const a = spawnMurmur(t, ['start', yaml, ...NETWORK, ...at('a')])
  const { peer: first, invitations } = await a.listening()
  const [shown] = invitations
  t.like(await printed(t, 'identity', join(folder, 'a')), { peer: first }, 'also while it runs')
  const enter = (invitation: string, name: string, preload?: string) =>
    spawnMurmur(t, ['join', invitation, '--data', text, ...NETWORK, ...at(name)], { preload })
  const refused = async (invitation: string, reason: RegExp, name = 'stranger', preload?: string) => {
    const { code, err, last } = await enter(invitation, name, preload).ended
    t.is(code, exitCodeOf('NOT_ADMITTED'), err)
    t.regex(err, /^murmur: [^\n]+\n$/)
    t.regex(err, reason)
    t.like(last, { error: { code: 'NOT_ADMITTED' } })
  }
  await refused(shown!.replace(/\..{156}$/, ''), /private.*ask/)
  const { invitation: old } = await invite(join(folder, 'a'), { expires: Math.floor(Date.now() / 1000) - 3600 })
  await refused(old, /expired at .* clock/)
  await refused(old, /did not admit.*expired/, 'stranger', SLOW_CLOCK)

  const { peer } = (await printed(t, 'identity', join(folder, 'b'))) as { peer: string }
  const { invitation: own } = await printed(t, 'invite', join(folder, 'a'), '--for', peer, '--expires', '1d')
  await refused(own as string, /another peer/)
  const b = enter(own as string, 'b')
  t.like(await b.listening(), { peer, invitations: [] })
  await a.event('exchange', ({ partner, outcome }) => partner === peer && outcome === 'ok')

  await printed(t, 'invite', join(folder, 'a'), '--revoke', peer)
  await a.event('membership', ({ change, peer: who }) => change === 'left' && who === peer)
  const { code, err } = await b.ended
  t.is(code, exitCodeOf('NOT_ADMITTED'), err)
  t.regex(err, /has revoked this peer/)
  t.is(b.latest('checkpoint')!.step, b.latest('step')!.step)
  await refused(own as string, /revoked/, 'b')
})
