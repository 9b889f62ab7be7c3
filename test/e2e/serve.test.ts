import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import OpenAI from 'openai'
import type { RunInfo } from '../../src/dashboard/api/run.ts'
import { type MurmurProcess, spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'

const LOCAL = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns']

/** OpenAI's client of a process that serves. */
async function clientOf(t: ExecutionContext, process: MurmurProcess): Promise<{ client: OpenAI; port: number }> {
  const { url, port } = (await process.object(({ type }) => type === 'serving')) as { url: string; port: number }
  t.log(url)
  return { client: new OpenAI({ baseURL: `${url}v1`, apiKey: 'none', maxRetries: 0 }), port }
}

/** How probable the model finds its own words: every step of training changes it. */
async function opinion(client: OpenAI): Promise<number[]> {
  const ask = { model: 'tiny', prompt: 'each bird ', max_tokens: 5, temperature: 0, logprobs: 1 }
  return (await client.completions.create(ask)).choices[0]!.logprobs!.token_logprobs!
}

test('a peer answers with its newest parameters while it trains, and its checkpoint answers when it has left', async t => {
  const { folder, yaml } = await runFolder(t)
  const directory = join(folder, 'run')
  const peer = spawnMurmur(t, ['start', yaml, '-d', directory, ...LOCAL, '--serve', '0', '--share', '--dashboard', '0'])
  const { client, port } = await clientOf(t, peer)
  const dashboard = await peer.object(({ type }) => type === 'dashboard')
  const { chat } = (await (await fetch(`${dashboard.url}api/run`)).json()) as RunInfo
  t.is(chat, `http://127.0.0.1:${port}/`, 'the dashboard links to it')
  const early = await opinion(client)
  const { step } = await peer.event('step')
  await peer.event('step', event => event.step > step + 20)
  t.notDeepEqual(await opinion(client), early)

  const [invitation] = (await peer.listening()).invitations
  const ask = ['serve', '--larger', invitation!, '-d', join(folder, 'asker'), '--port', '0', ...LOCAL]
  const without = spawnMurmur(t, ask)
  t.is((await opinion((await clientOf(t, without)).client)).length, 5, 'a machine without a model asks the peer')
  without.kill('SIGINT')
  t.is((await without.ended).code, 0)
  peer.kill('SIGINT')
  t.is((await peer.ended).code, 0)

  const server = spawnMurmur(t, ['serve', directory, '--port', '0'])
  const served = await clientOf(t, server)
  t.is((await opinion(served.client)).length, 5)
  const second = await spawnMurmur(t, ['serve', directory, '--port', String(served.port)]).ended
  t.is(second.code, 22)
  t.regex(second.err, /port is taken/)
  server.kill('SIGINT')
  t.is((await server.ended).code, 0)
})

test('what is no language model is not served', async t => {
  const { folder, text } = await runFolder(t)
  t.is((await spawnMurmur(t, ['serve', join(folder, 'nowhere')]).ended).code, 31)
  t.not((await spawnMurmur(t, ['serve', text]).ended).code, 0)
  const others = ['--larger', '/ip4/127.0.0.1/tcp/1/p2p/12D3Koo']
  const { code, err } = await spawnMurmur(t, ['serve', ...others, '--redact']).ended
  t.deepEqual([code, /leave this machine unredacted/.test(err)], [2, true])
  const alone = await spawnMurmur(t, ['serve', text, '--escalate', 'auto']).ended
  t.deepEqual([alone.code, /`--escalate` needs `--larger`/.test(alone.err)], [2, true])
  const open = await spawnMurmur(t, ['serve', text, '--allow', '192.0.2.0/24']).ended
  t.deepEqual([open.code, /`--allow` needs `--share` or `--larger`/.test(open.err)], [2, true])
})
