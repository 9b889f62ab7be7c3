import { join } from 'node:path'
import test from 'ava'
import { spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'

const PEER = ['--listen', '127.0.0.1:0', '--no-mdns', '--no-relay', '--threads', '1', '--wait-for', '2']

test('DEBUG=murmur:* shows what a real peer does, but not its ticket, name or paths', async t => {
  const model = { layers: 1, width: 8, heads: 1, context: 8 }
  const { folder, yaml, text } = await runFolder(t, { sites: {}, steps: 10, model })
  const site = (name: string, DEBUG: string, ...command: string[]) =>
    spawnMurmur(t, [...command, ...PEER, '--data', text, '--name', name, '-d', join(folder, name)], { env: { DEBUG } })
  const founder = site('clinic-a', '', 'start', yaml)
  const [invitation] = (await founder.listening()).invitations
  const { code, err } = await site('clinic-b', 'murmur:*', 'join', invitation!).ended
  t.is(code, 0)
  t.regex(err, /murmur:request #\d+ state to 12D3\w+ ends: ok/)
  t.regex(err, /murmur:state state {"state":"training"}/)
  t.regex(err, /murmur:state phase {"from":"waiting","to":"training"}/)
  t.regex(err, /murmur:traffic site: sent [1-9]/)
  // The terminal's ordinary messages show the invitation.
  const log = err.match(/^.* murmur:[a-z].*$/gm)!.join('\n')
  for (const secret of [invitation!.slice(-20), 'clinic', folder]) t.false(log.includes(secret), secret)
  t.notRegex((await founder.ended).err, /murmur:\w/)
})
