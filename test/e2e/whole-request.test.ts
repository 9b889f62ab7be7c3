// Tier: alone, because its straggler gets a quarter of the processor time that other tests would leave it.
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import test from 'ava'
import { random } from '../../src/core/math/random.ts'
import { spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'

const NETWORK = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--no-relay', '--threads', '1']
const WORDS = { a: ['red', 'sky', 'palm'], b: ['CAT', 'DOG', 'MULE'] }
const RUN = {
  model: { layers: 2, width: 32, heads: 2, context: 16 },
  steps: 200,
  batch: 4,
  optimizer: { kind: 'adamw', learningRate: 0.01 },
  averaging: { algorithm: 'fragments' },
  heartbeat: { timeout: 30 },
  checkpoint: { every: 20 },
}

/** Stops a process for three quarters of the time. */
async function slowDown(peer: ReturnType<typeof spawnMurmur>): Promise<void> {
  await peer.event('step')
  while (!(await Promise.race([peer.ended, setTimeout(50)]))) {
    peer.kill('SIGSTOP')
    await setTimeout(150)
    peer.kill('SIGCONT')
  }
}

test('two stages with two hosts each learn private data through gossipsub, despite a straggler and a crash', async t => {
  const { folder } = await runFolder(t)
  await writeFile(join(folder, 'sites.yaml'), JSON.stringify(RUN))
  for (const [site, words] of Object.entries(WORDS)) {
    const stream = random(site)
    await writeFile(join(folder, `${site}.txt`), Array.from({ length: 8000 }, () => words[stream.integer(3)]).join(' '))
  }
  const spawn = (...args: string[]) => spawnMurmur(t, args, { cwd: folder })
  const peer = (name: string, ...args: string[]) => spawn(...args, '-d', name, '--name', name, ...NETWORK)
  const start = ['start', 'sites.yaml', '--data', 'a.txt', '--wait-timeout', '5m', '--wait-for']
  /** On each site's text: the geometric mean of the right token's probability, in percent. */
  const scoresOf = async (directory: string, peers: ReturnType<typeof peer>[]): Promise<number[]> => {
    for (const { code, err } of await Promise.all(peers.map(({ ended }) => ended))) t.is(code, 0, err)
    for (const each of peers) t.like(each.latest('result'), { model: peers[0]!.latest('result')!.model })
    t.deepEqual(peers[0]!.latest('result')!.missing, [])
    const scored = Object.keys(WORDS).map(site => spawn('evaluate', directory, '--data', `${site}.txt`).ended)
    return (await Promise.all(scored)).map(({ last }) => 100 * Math.exp(-(last.validationLoss as number)))
  }

  const whole = peer('whole-a', ...start, '2')
  const other = peer('whole-b', 'join', (await whole.listening()).invitations[0]!, '--data', 'b.txt')
  const unsplit = await scoresOf('whole-a', [whole, other])

  const a = peer('a', ...start, '4', '--set', 'stages=2')
  const invitation = (await a.listening()).invitations[0]!
  const [x, y] = [peer('x', 'join', invitation), peer('y', 'join', invitation)]
  const site = () => peer('b', 'join', invitation, '--data', 'b.txt', '--host', 'stage-0', '--accept-exposure')
  const [crashing, slowing] = [site(), slowDown(a)]
  await crashing.event('step', ({ step }) => step >= 70)
  crashing.kill('SIGKILL')
  await crashing.ended
  const split = await scoresOf('a', [a, site(), x, y])
  await slowing

  t.log({ unsplit, split })
  for (const [i, score] of split.entries()) t.true(score > 50 && score > unsplit[i]! - 5)
})
