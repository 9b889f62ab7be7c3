import { join } from 'node:path'
import { createHosts, withHosts } from '../support/hosts.ts'
import { okWith, spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'

/** 2.7 million parameters: 45 s of the link, and many times what it carries within a heartbeat timeout. */
const RUN = {
  model: { layers: 6, width: 192, heads: 4, context: 32 },
  averaging: { every: 'auto' },
  heartbeat: { interval: 1, timeout: 10 },
}

withHosts('a peer joins and exchanges through a relay at 2 Mb/s, and nobody counts as lost', async t => {
  const { folder, yaml, text } = await runFolder(t, RUN)
  const hosts = await createHosts(t)
  await hosts.run('udp', 'b', 'blocked')
  await hosts.run('rate', 'rb', '2', '2')
  const relay = spawnMurmur(
    t,
    ['bootstrap', '--listen', '/ip4/198.51.100.1/tcp/4001', '--identity', join(folder, 'relay.key')],
    { via: hosts.on('boot') },
  )
  const [bootstrap] = (await relay.object(object => 'addresses' in object)).addresses as string[]
  const peerOn = (host: string, ...args: string[]) =>
    spawnMurmur(t, [...args, '--no-mdns', '--backend', 'cpu', '--threads', '1', '--directory', join(folder, host)], {
      via: hosts.on(host),
    })

  const founder = peerOn('a', 'start', yaml, '--bootstrap', bootstrap!)
  const { peer, invitations } = await founder.listening()
  await founder.event('step') // a joiner fetches only what differs from its own initial weights
  const joiner = peerOn('b', 'join', invitations[0]!, '--data', text)
  const { detail } = await joiner.event('state', ({ state, fraction = 0 }) => state === 'fetching' && fraction > 0.5)
  t.regex(detail!, /^[\d.]+ MB of 1\d[\d.]* MB, [\d.]+ kB\/s, .+ left$/)
  const first = await joiner.event('exchange', okWith(peer))
  await joiner.event('exchange', okWith(peer, first.time))

  const changes = [founder, joiner].flatMap(each => each.all('membership').map(({ change }) => change))
  t.deepEqual(changes, ['joined', 'joined'])
  t.true(Number(await hosts.run('sent', 'boot')) > 10e6, 'the relay carried the parameters')
})
