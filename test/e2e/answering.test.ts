import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { tokenSet } from '../../src/compute/data/tokenizers/tokenizer.ts'
import type { RemoteToken } from '../../src/compute/generate/larger-models.ts'
import { systemClock } from '../../src/core/time/clock.ts'
import { NearbyModels } from '../../src/peer/answering/nearby-models.ts'
import { RemoteModels } from '../../src/peer/answering/remote-models.ts'
import { openAnsweringPeer } from '../../src/peer/answering-peer.ts'
import { invite } from '../../src/peer/rounds/invite.ts'
import { openGguf } from '../../src/pretrained/gguf/open-gguf.ts'
import { parseInvitation } from '../../src/run/access/invitation.ts'
import { ggufFile } from '../support/gguf-file.ts'
import { type MurmurProcess, spawnMurmur } from '../support/murmur-process.ts'
import { tinyGpt2, tinyLlama } from '../support/tiny-gguf.ts'

const LOCAL = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--port', '0']
const COUNT = 3000

async function temporaryFolder(t: ExecutionContext): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'answering-'))
  t.teardown(() => rm(folder, { recursive: true, force: true }))
  return folder
}

const sharing = async (process: MurmurProcess) =>
  (await process.object(({ type }) => type === 'sharing')) as { peer: string; invitations: string[] }

test('larger models of two meshes write on request; when both peers are killed, the local one does, and says so', async t => {
  const folder = await temporaryFolder(t)
  const [small, large] = [join(folder, 'small.gguf'), join(folder, 'large.gguf')]
  await writeFile(small, ggufFile(tinyLlama()))
  await writeFile(large, ggufFile(tinyGpt2()))
  const hosts = new Map<string, MurmurProcess>()
  const invitations: string[] = []
  for (const name of ['one', 'other']) {
    const host = spawnMurmur(t, ['serve', large, '--share', '-d', join(folder, name), ...LOCAL])
    const shared = await sharing(host)
    hosts.set(shared.peer, host)
    invitations.push('--larger', shared.invitations[0]!)
  }
  const asker = spawnMurmur(t, ['serve', small, ...invitations, '-d', join(folder, 'asker'), ...LOCAL])
  const { url } = (await asker.object(({ type }) => type === 'serving')) as { url: string }
  for (const id of hosts.keys()) await asker.object(({ type, peer }) => type === 'nearby' && peer === id)
  const ask = async () => {
    const body = JSON.stringify({ prompt: 'a', max_tokens: 5, escalate: 'always' })
    const answer = (await (await fetch(`${url}v1/completions`, { method: 'POST', body })).json()) as Answer
    return answer.choices[0]!.murmur
  }
  for (const _ of hosts) {
    const origin = await ask()
    t.like(origin, { answered_by: 'large', escalated: true, reason: 'asked' })
    const host = hosts.get(origin.peer!)!
    await host.event('answer', ({ role, answered }) => role === 'responder' && answered === 5)
    host.kill('SIGKILL')
    await host.ended
  }
  t.like(await ask(), { answered_by: 'small', escalated: false })
})

interface Answer {
  choices: { murmur: { peer?: string } }[]
}

test('a peer finds another through the one that invited it, which goes on with an answer when the first is killed', async t => {
  const folder = await temporaryFolder(t)
  await using resources = new AsyncDisposableStack()
  const { metadata, tensors } = tinyLlama()
  const path = join(folder, 'tiny.gguf')
  await writeFile(path, ggufFile({ metadata: { ...metadata, 'llama.context_length': 4096 }, tensors }))
  const serve = (name: string, ...more: string[]) =>
    spawnMurmur(t, ['serve', path, '--share', '-d', join(folder, name), '--weights', 'float32', ...LOCAL, ...more])

  const first = serve('first')
  const { peer, invitations } = await sharing(first)
  const second = serve('second', '--larger', invitations[0]!)
  const other = await sharing(second)
  const hosts = { [peer]: first, [other.peer]: second }

  const { tokenizer } = await openGguf(path)
  const { invitation } = await invite(join(folder, 'first'), {})
  const network = { listen: ['/ip4/127.0.0.1/tcp/0'], announce: [], bootstrap: [], mdns: false, relay: false }
  const init = { directory: join(folder, 'asker'), network, invitations: [parseInvitation(invitation)], sinks: [] }
  const { signal } = new AbortController()
  const asker = await openAnsweringPeer(init, resources, signal)
  const both = Promise.withResolvers<void>()
  const found = new Set<string>()
  const onFound = ({ peer }: { peer: string }) => void (found.add(peer).size === 2 && both.resolve())
  const nearby = new NearbyModels({ ...asker, clock: systemClock, onFound })
  resources.defer(() => nearby.stop())
  nearby.start()
  await both.promise

  const larger = new RemoteModels({ clock: systemClock, nearby }, { tokens: tokenSet(tokenizer), parameters: 0 })
  const question = { prompt: [...tokenizer.encode('the birds')], count: COUNT, seed: 1, temperature: 0 }
  const answer = async (onFirst = (_: RemoteToken) => {}) => {
    const tokens: RemoteToken[] = []
    for await (const token of larger.generate(question, signal)) if (tokens.push(token) === 1) onFirst(token)
    return tokens
  }
  const whole = await answer()
  const cut = await answer(({ by }) => hosts[by.peer]!.kill('SIGKILL'))
  t.is(cut.length, COUNT)
  t.not(cut.at(-1)!.by.peer, cut[0]!.by.peer)
  t.deepEqual(
    cut.map(({ token }) => token),
    whole.map(({ token }) => token),
  )
})
