import { cp, rename, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { folderWith, jsonl } from '../support/data-files.ts'
import { type MurmurProcess, spawnMurmur } from '../support/murmur-process.ts'
import { PYTORCH_ON_CPU, runPython, withPython } from '../support/references.ts'
import { STOP, tinyModelFolder } from '../support/tiny-model-folder.ts'
import { tinyText } from '../support/tiny-text.ts'

// Runs in stages answer through their hosts. Each machine has a cache of its own, and only `a` has the whole base.

const LOCAL = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--threads', '1']
const EXACT = ['--weights', 'float32']
const PROMPT = ['--prompt', 'the cat', '--tokens', '12', '--temperature', '1']
const EXAMPLES = jsonl(Array.from({ length: 40 }, (_, i) => ({ prompt: `${i}`, completion: 'the cat' })))

function machines(t: ExecutionContext) {
  const cwd = folderWith({ 'examples.jsonl': EXAMPLES, 'text.txt': tinyText(20_000) })
  const on = (machine: string, ...args: string[]): MurmurProcess =>
    spawnMurmur(t, args, { cwd, env: { ...PYTORCH_ON_CPU, XDG_CACHE_HOME: join(cwd, `cache-${machine}`) } })
  const succeeded = async ({ ended }: MurmurProcess) => {
    const outcome = await ended
    t.is(outcome.code, 0, outcome.err)
    return outcome
  }
  /** Trains at `a`, and at each of `joiners` with its options. */
  const train = async (settings: string[], joiners: Record<string, string[]>): Promise<void> => {
    const first = on('a', 'start', '--steps', '3', '--batch', '2', ...settings, '--wait-for', '1', '-d', 'a', ...LOCAL)
    const [invitation] = (await first.listening()).invitations
    const others = Object.entries(joiners).map(([name, own]) =>
      on(name, 'join', invitation!, '-d', name, ...own, ...LOCAL),
    )
    await Promise.all([first, ...others].map(succeeded))
  }
  const lend = async (machine: string, ...options: string[]) => {
    const process = on(machine, 'lend', machine, ...options, ...LOCAL)
    const { invitations } = await process.object(({ type }) => type === 'lending')
    return { process, borrow: ['--borrow', (invitations as string[])[0]!] }
  }
  return { cwd, on, succeeded, train, lend }
}

/** A high rate, so that each stage's adapter changes the answer. */
const tuning = (base: string): string[] => [
  ...['--base', base, '--data', 'examples.jsonl', '--set', 'optimizer={kind: adamw, learningRate: 0.02}'],
  ...['--set', 'schedule={kind: constant, warmup: 0}', '--set', 'evaluation={every: 1000, batches: 1}'],
]

test.serial('a site without the base answers through two hosts as the whole model does', async t => {
  const { cwd, on, succeeded, train, lend } = machines(t)
  const cpu = ['--backend', 'cpu']
  const base = await tinyModelFolder(t, { layers: 3 })
  await train([...tuning(base), '--set', 'stages=3', '--wait-for', '4', ...cpu], {
    site: ['--data', 'examples.jsonl', '--host', 'stage-0', '--accept-exposure', ...cpu],
    b: ['--host', 'stage-1', ...cpu],
    c: ['--host', 'stage-2', ...cpu],
  })
  await succeeded(on('a', 'export', 'b', '--from', 'a', '--peft', 'from-the-parts-of-a'))
  const generate = (machine: string, ...options: string[]) =>
    on(machine, 'generate', machine, ...PROMPT, ...cpu, ...options)
  const { text } = (await succeeded(on('a', 'generate', 'site', ...PROMPT, ...cpu, ...EXACT))).last
  t.not((await succeeded(on('a', 'generate', base, ...PROMPT, ...cpu, ...EXACT))).last.text, text)

  for (const alone of [await generate('site').ended, await on('site', 'evaluate', 'site', ...cpu).ended]) {
    t.is(alone.code, 2)
    t.regex(
      alone.err,
      /lend <its run directory>.* --borrow '<invitation of stage-1>' --borrow '<invitation of stage-2>'/,
    )
  }
  t.regex((await generate('b').ended).err, /holds stage-1, .* lend b` here/)

  const [b, c] = await Promise.all([lend('b', ...cpu, ...EXACT, '--context', '64'), lend('c', ...cpu, ...EXACT)])
  t.regex((await generate('site', ...b.borrow).ended).err, /No host in --borrow lends stage-2 .*layers 2-2/)
  const hosts = [...c.borrow, ...b.borrow, ...EXACT]
  const through = await succeeded(generate('site', ...hosts))
  t.is(through.last.text, text)
  t.regex(through.err, /can reconstruct the text/)
  t.notRegex(through.err, /another checkpoint/)

  const scores = [
    await succeeded(on('site', 'evaluate', 'site', ...cpu, ...hosts)),
    await succeeded(on('a', 'evaluate', 'site', ...cpu, ...EXACT)),
  ].map(({ last }) => last.validationLoss as number)
  t.true(Math.abs(scores[0]! - scores[1]!) < 1e-4, `${scores}`)

  // The machine `d` has nothing but the site's copy of the stage.
  await cp(join(cwd, 'a', 'parts', 'stage-2'), join(cwd, 'd'), { recursive: true })
  await rename(base, `${base}-moved`)
  t.teardown(() => rename(`${base}-moved`, base))
  t.regex((await on('d', 'lend', 'd', ...LOCAL).ended).err, /no blocks of the run's base, .* with --base/)
  const d = await lend('d', ...cpu, ...EXACT, '--base', `${base}-moved`)
  const server = on('site', 'serve', 'site', '--port', '0', ...cpu, ...hosts, ...d.borrow)
  const { url } = await server.object(({ type }) => type === 'serving')
  const complete = async (): Promise<{ choices?: { text: string }[]; error?: { message: string } }> => {
    const body = JSON.stringify({ prompt: 'the cat', max_tokens: 8, temperature: 0 })
    const headers = { 'content-type': 'application/json' }
    return (await (
      await fetch(new URL('/v1/completions', url as string), { method: 'POST', headers, body })
    ).json()) as never
  }
  const before = (await complete()).choices![0]!.text
  c.process.kill('SIGKILL')
  t.is((await complete()).choices?.[0]?.text, before)
  const health = async () => (await fetch(new URL('/health', url as string))).status
  t.is(await health(), 200)
  d.process.kill('SIGKILL')
  t.regex((await complete()).error!.message, /No peer lends the layers 2 to 2 any more/)
  t.is(await health(), 503)
  server.kill('SIGINT')
  t.regex((await succeeded(server)).err, /has taken over stage-2/)
})

test.serial('a model from scratch generates and is evaluated through its host', async t => {
  const { cwd, on, succeeded, train, lend } = machines(t)
  const model = { kind: 'gpt', layers: 2, width: 32, heads: 2, context: 32 }
  await writeFile(
    join(cwd, 'run.yaml'),
    JSON.stringify({ model, stages: 2, data: { paths: ['text.txt'], partitions: 4 }, evaluation: { batches: 2 } }),
  )
  await train(['run.yaml'], { b: [] })
  const hosts = [...(await lend('b', ...EXACT)).borrow, ...EXACT]
  const result = async (...args: string[]) => (await succeeded(on('a', ...args))).last
  t.is(
    (await result('generate', 'a', ...PROMPT, ...hosts)).text,
    (await result('generate', 'a', ...PROMPT, ...EXACT)).text,
  )
  const [found, expected] = [await result('evaluate', 'a', ...hosts), await result('evaluate', 'a')]
  t.is(found.tokens, expected.tokens)
  t.true(Math.abs((found.validationLoss as number) - (expected.validationLoss as number)) < 1e-4)
})

withPython('a mixture of experts trains in PyTorch stages, and generates the tokens of the whole model', async t => {
  const { on, succeeded, train, lend } = machines(t)
  const folder = await tinyModelFolder(t)
  const config = {
    ...{ model_type: 'granitemoe', vocab_size: STOP + 1, hidden_size: 32, intermediate_size: 16, num_hidden_layers: 3 },
    ...{ num_attention_heads: 2, num_local_experts: 4, max_position_embeddings: 128, initializer_range: 0.3 },
  }
  await runPython('other_architectures.py', {
    task: 'save',
    cases: [{ folder, config, floats: { embedding_multiplier: 3, logits_scaling: 2 } }],
  })
  await train([...tuning(folder), '--set', 'stages=2'], { b: [] })
  const [whole, host] = await Promise.all([succeeded(on('a', 'generate', 'a', ...PROMPT)), lend('b')])
  t.true((whole.last.text as string).length > 0)
  t.is((await succeeded(on('a', 'generate', 'a', ...PROMPT, ...host.borrow))).last.text, whole.last.text)
})
