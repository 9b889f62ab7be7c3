import { cp, readdir, readFile, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { type MurmurProcess, spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'
import { tinyModelFolder } from '../support/tiny-model-folder.ts'

// LoRA in two stages, as real processes. MURMUR_TEST_BASE names a real model in place of the tiny one.

const NETWORK = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--no-relay', '--threads', '1', '--wait-for', '1']
const STEPS = 3

async function setUp(t: ExecutionContext) {
  const { folder, write } = await runFolder(t, {
    base: process.env.MURMUR_TEST_BASE ?? (await tinyModelFolder(t, { layers: 3 })),
    model: { kind: 'adapter', context: 96 },
    data: { paths: ['examples.jsonl'] },
    batch: 2,
    optimizer: { kind: 'adamw', learningRate: 0.0005 },
    schedule: { kind: 'constant', warmup: 0 },
    gradientClip: 0, // stages clip separately
    averaging: { every: 1 },
    evaluation: { every: 1000, batches: 1 },
  })
  const examples = Array.from({ length: 40 }, (_, i) => ({
    prompt: `Say ${i}.`,
    completion: `${i} `.repeat(1 + (i % 5)),
  }))
  await writeFile(join(folder, 'examples.jsonl'), examples.map(example => JSON.stringify(example)).join('\n'))
  const cacheOf = (machine: string): string => join(folder, `cache-${machine}`)
  const on = (machine: string, ...args: string[]): MurmurProcess =>
    spawnMurmur(t, args, { cwd: folder, env: { XDG_CACHE_HOME: cacheOf(machine) } })
  const peer = (machine: string, ...args: string[]): MurmurProcess =>
    on(machine, ...args, '--directory', machine, ...NETWORK)
  const heldBytes = async (machine: string): Promise<number> => {
    const models = join(cacheOf(machine), 'murmuration', 'models')
    const files = await Promise.all((await readdir(models, { recursive: true })).map(name => stat(join(models, name))))
    return files.reduce((sum, file) => sum + (file.isFile() ? file.size : 0), 0)
  }
  const succeeded = async ({ ended }: MurmurProcess): Promise<Record<string, unknown>> => {
    const { code, err, last } = await ended
    t.is(code, 0, err)
    return last
  }
  return { folder, write, on, peer, heldBytes, succeeded }
}

test.serial('two stages have the losses of the unsplit model, and either host exports the whole adapter', async t => {
  const { folder, write, on, peer, heldBytes, succeeded } = await setUp(t)
  const stageBlocks = process.env.MURMUR_TEST_BASE ? undefined : [2, 1] // equal work would give 1 and 2
  const yaml = await write('exact.yaml', { stages: 2, stageBlocks, activations: 'float32', steps: STEPS })
  const whole = on('a', 'start', await write('whole.yaml', { steps: STEPS }), '--directory', 'whole', ...NETWORK)
  await succeeded(whole)
  await cp(join(folder, 'whole', 'identity.key'), join(folder, 'a', 'identity.key')) // it determines the order of examples
  const first = peer('a', 'start', yaml)
  const second = peer('b', 'join', (await first.listening()).invitations[0]!)
  await Promise.all([first, second].map(succeeded))
  t.regex((await second.ended).err, /data +none, as only the hosts of stage-0/)

  const [found, expected] = [first, whole].map(each => [each.latest('evaluation')!.loss, each.latest('step')!.loss])
  const collected = (await succeeded(on('a', 'evaluate', 'b', '--from', 'a'))).validationLoss as number
  const held = [await heldBytes('a'), await heldBytes('b')]
  t.log({ found, expected, collected, held })
  for (const [i, loss] of found!.entries()) t.true(Math.abs(loss - expected![i]!) < 1e-4)
  t.true(Math.abs(collected - expected![0]!) < 1e-4)
  t.true(held[1]! < 0.55 * held[0]!)
  await succeeded(on('a', 'evaluate', 'a', '--show', '1')) // It finds the site's files, although it merges the stages.

  t.regex((await first.ended).err, /Every step flushes the pipeline, .* keeps float32 exact/)
  const planned = await succeeded(on('a', 'plan', yaml, '--memory', '24GB,8GB', '--set', 'activations=int6'))
  t.like(planned, { stages: [{ memory: 24e9 }, { memory: 8e9 }], staleness: 1, smallBatchSeconds: null })
  const large = await on('a', 'plan', yaml, '--memory', '24GB', '--batch', '32').ended
  t.true((large.last.seconds as number) < (large.last.smallBatchSeconds as number))
  await succeeded(on('a', 'export', 'a', '--peft', 'peft-a'))
  await succeeded(on('b', 'export', 'b', '--from', 'a', '--peft', 'peft-b'))
  await succeeded(on('a', 'export', 'a', '--huggingface', 'merged'))
  t.regex(await readFile(join(folder, 'merged', 'README.md'), 'utf8'), /Before -> after training/)
  const adapter = (name: string): Promise<Buffer> => readFile(join(folder, name, 'adapter_model.safetensors'))
  t.true((await adapter('peft-a')).equals(await adapter('peft-b')))
  t.regex((await on('b', 'export', 'b', '--from', 'a', '--gguf', 'merged.gguf').ended).err, /no copy of .*--peft/)
})

test.serial('under sparse, a killed host of a stage returns, and all end with one model', async t => {
  const { write, on, peer, succeeded } = await setUp(t)
  const yaml = await write('sparse.yaml', { stages: 2, averaging: { algorithm: 'sparse' }, checkpoint: { every: 2 } })
  const a = peer('a', 'start', yaml, '--host', 'stage-0')
  const [invitation] = (await a.listening()).invitations
  const b = peer('b', 'join', invitation!, '--host', 'stage-0', '--data', 'examples.jsonl', '--accept-exposure')
  const hostOfLast = (name: string): MurmurProcess => peer(name, 'join', invitation!, '--host', 'stage-1')
  const [lost, left] = [hostOfLast('c'), hostOfLast('d')]
  await Promise.all([b.event('step'), left.event('step'), lost.event('checkpoint', ({ step }) => step >= 2)])
  lost.kill('SIGKILL')
  await lost.ended
  const returned = hostOfLast('c')
  await returned.event('step')
  await succeeded(on('a', 'stop', 'a'))
  const peers = [a, b, left, returned]
  await Promise.all(peers.map(succeeded))
  const results = peers.map(each => each.latest('result')!)
  t.is(new Set(results.map(({ model }) => model)).size, 1)
  for (const { sharedWith } of results) t.is(sharedWith.length, 3)
  for (const each of peers) t.truthy(each.latest('delivery'))
})

test.serial("a stage's hosts average its adapter, and training goes on when one is killed", async t => {
  const { write, peer, succeeded } = await setUp(t)
  const first = peer('a', 'start', await write('replicated.yaml', { stages: 2 }), '--host', 'stage-0')
  const [invitation] = (await first.listening()).invitations
  const [lost, left] = ['b', 'c'].map(name => peer(name, 'join', invitation!, '--host', 'stage-1'))
  await lost!.event('step')
  const { shard } = await left!.event('exchange', ({ outcome, distance }) => outcome === 'ok' && distance > 0)
  t.regex(shard, /^stage-1/)
  await first.event('step')
  lost!.kill('SIGKILL')
  const before = first.latest('step')!
  const after = await first.event('step', ({ step }) => step >= before.step + STEPS)
  t.log([before, after].map(({ step, loss }) => ({ step, loss })))
  for (const each of [first, left!]) each.kill('SIGINT')
  await Promise.all([first, left!].map(succeeded))
})
