import { rmSync } from 'node:fs'
import test, { type ExecutionContext } from 'ava'
import { filesIn, MockHub, REPOSITORY } from '../support/mock-hub.ts'
import { type MurmurProcess, spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'
import { tinyModelFolder } from '../support/tiny-model-folder.ts'

const LOCAL = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--no-relay']
const GREEDY = ['--prompt', 'the', '--tokens', '6', '--temperature', '0', '--weights', 'float32']

/** Progress goes to stderr, which a test reads only at the end. */
const REPORT_WAITING = `const write = process.stderr.write.bind(process.stderr)
  process.stderr.write = (text, ...rest) => {
    if (String(text).startsWith('waiting for another')) console.log('{"type":"waiting"}')
    return write(text, ...rest)
  }`

async function setUp(t: ExecutionContext) {
  const model = await tinyModelFolder(t)
  const hub = await MockHub.start(t, filesIn(model))
  const run = await runFolder(t, { model: undefined, base: REPOSITORY, adapter: { rank: 2, context: 16 } })
  const machine = () => {
    const env = hub.machine()
    const spawn = (...args: string[]) => spawnMurmur(t, args, { cwd: run.folder, env, preload: REPORT_WAITING })
    const succeed = async (...args: string[]) => {
      const ended = await spawn(...args).ended
      t.is(ended.code, 0, ended.err)
      return ended
    }
    return { spawn, succeed, deleteCaches: () => rmSync(env.XDG_CACHE_HOME, { recursive: true }) }
  }
  return { ...run, model, hub, machine }
}

/** Asks each model of a server for a greedy completion, and stops it. */
async function completions(server: MurmurProcess): Promise<Record<string, string>> {
  const url = String((await server.object(({ type }) => type === 'serving')).url)
  const { data } = (await (await fetch(new URL('/v1/models', url))).json()) as { data: { id: string }[] }
  const texts: Record<string, string> = {}
  for (const { id } of data) {
    const body = JSON.stringify({ model: id, prompt: 'the', max_tokens: 4, temperature: 0 })
    const response = await fetch(new URL('/v1/completions', url), { method: 'POST', body })
    texts[id] = ((await response.json()) as { choices: { text: string }[] }).choices[0]!.text
  }
  server.kill('SIGINT')
  await server.ended
  return texts
}

test.serial('a joiner gets a Hub model from the swarm, and never asks the Hub', async t => {
  const { hub, machine, yaml, text } = await setUp(t)
  const [owner, guest] = [machine(), machine()]
  const first = owner.spawn('start', yaml, '-d', 'first', ...LOCAL)
  const { invitations } = await first.listening()
  const requests = hub.requests.length
  const joiner = guest.spawn('join', invitations[0]!, '--data', text, '-d', 'joined', ...LOCAL)
  await joiner.event('exchange', ({ outcome }) => outcome === 'ok')
  for (const peer of [joiner, first]) peer.kill('SIGINT')
  for (const peer of [joiner, first]) t.is((await peer.ended).code, 0)
  const serving = ['--port', '0', '--weights', 'float32']
  const merged = await completions(guest.spawn('serve', 'joined', ...serving))

  guest.deleteCaches()
  t.is((await guest.spawn('generate', 'joined').ended).code, 14)
  t.is((await guest.spawn('train', 'joined/run.yaml', '--data', text, '--steps', '1').ended).code, 14)
  t.is(hub.requests.length, requests)

  const adapted = await completions(guest.spawn('serve', REPOSITORY, '--adapter', 'joined', ...serving))
  t.deepEqual(Object.keys(adapted), ['tiny-chat', 'tiny'])
  t.is(adapted.tiny, merged.tiny)
})

test.serial('a run keeps its commit when the branch moves and the caches are deleted', async t => {
  const { hub, machine, yaml } = await setUp(t)
  const { succeed, deleteCaches } = machine()
  t.regex((await succeed('train', yaml, '--steps', '2')).err, /converting tiny-chat/)
  const { last } = await succeed('generate', 'runs/tiny', ...GREEDY)
  hub.publish(filesIn(await tinyModelFolder(t, { round: value => -value })))
  deleteCaches()
  t.is((await succeed('generate', 'runs/tiny', ...GREEDY)).last.text, last.text)
  deleteCaches()
  await succeed('train', yaml, '--steps', '2')
  const requests = hub.requests.length
  t.notRegex((await succeed('train', yaml, '--steps', '3')).err, /converting/)
  t.is(hub.requests.length, requests)
})

test.serial('Ctrl-C ends a download cleanly, and one of two processes completes it', async t => {
  const { hub, machine } = await setUp(t)
  const { spawn, succeed } = machine()
  const interrupted = spawn('inspect', REPOSITORY)
  hub.faults = [(response, body) => response.write(body.subarray(0, 1000), () => interrupted.kill('SIGINT'))]
  t.is((await interrupted.ended).code, 50)
  const reached = Promise.withResolvers<() => void>()
  hub.faults = [(response, body) => reached.resolve(() => response.end(body))]
  const downloading = succeed('inspect', REPOSITORY)
  const release = await reached.promise
  const waiting = spawn('inspect', REPOSITORY)
  await waiting.object(({ type }) => type === 'waiting')
  release()
  t.deepEqual((await waiting.ended).last, (await downloading).last)
  t.is(hub.downloads.length, 2)
})

test.serial('layers of a Hub model are lent to a machine that has it as a folder', async t => {
  const { machine, model } = await setUp(t)
  const [lender, borrower] = [machine(), machine()]
  const lending = lender.spawn('lend', REPOSITORY, '--weights', 'float32', ...LOCAL)
  const [invitation] = (await lending.object(({ type }) => type === 'lending')).invitations as string[]
  const { last } = await borrower.succeed('generate', model, ...GREEDY, '--borrow', invitation!, '--borrow-always')
  t.is((await lender.succeed('generate', REPOSITORY, ...GREEDY)).last.text, last.text)
})

test.serial('a Hub model gives a run its first weights, tokenizer or teacher, and a demo its base', async t => {
  const { machine, write, yaml } = await setUp(t)
  const { succeed } = machine()
  const { model } = (await succeed('inspect', REPOSITORY)).last
  const full = await write('full.yaml', { model, base: undefined, adapter: undefined, steps: 1 })
  await succeed('train', full, '-d', 'a', '--weights', REPOSITORY, '--set', `data.tokenizer={file: ${REPOSITORY}}`)
  await succeed('train', full, '-d', 'b', '--set', `teacher=${REPOSITORY}`)
  await succeed('demo', yaml, '--peers', '2', '--steps', '6', '--no-comparison')
})

test.serial('a Hub model is exported, and a mistyped path is not looked up', async t => {
  const { hub, machine } = await setUp(t)
  const { spawn, succeed } = machine()
  await succeed('export', REPOSITORY, '--huggingface', 'out')
  const requests = hub.requests.length
  t.regex((await spawn('generate', 'out/typo').ended).err, /no such file or folder .* write hf:\/\/out\/typo\n$/)
  t.is((await spawn('generate', 'runs/typo').ended).code, 31)
  t.is(hub.requests.length, requests)
})
