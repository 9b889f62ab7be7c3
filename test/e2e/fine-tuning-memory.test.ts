import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { ggufFile } from '../support/gguf-file.ts'
import { spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'
import { tinyLlama } from '../support/tiny-gguf.ts'

test('a run says how it holds its base, and ends the same from disk and after Ctrl-C', async t => {
  const { folder, write } = await runFolder(t)
  writeFileSync(join(folder, 'base.gguf'), ggufFile(tinyLlama()))
  const yaml = await write('lora.yaml', { model: undefined, base: 'base.gguf', adapter: { context: 16 }, steps: 200 })
  const init = { cwd: folder, env: { XDG_CACHE_HOME: join(folder, 'cache') } }
  const train = (name: string, ...flags: string[]) =>
    spawnMurmur(t, ['train', yaml, '--directory', name, '--backend', 'cpu', '--threads', '1', ...flags], init)
  const eventsOf = (name: string): string => readFileSync(join(folder, name, 'events.jsonl'), 'utf8')
  const lastLoss = (name: string): number =>
    JSON.parse(
      eventsOf(name)
        .split('\n')
        .findLast(line => line.includes('"type":"evaluation"'))!,
    ).loss

  t.is((await train('ample').ended).code, 0)
  t.regex(eventsOf('ample'), /base in float32 .*activations kept/)

  const tight = train('tight', '--memory', '10MB')
  await tight.event('step')
  tight.kill('SIGINT')
  await tight.ended
  t.regex(eventsOf('tight'), /read from disk\), activations recomputed/)
  t.regex(eventsOf('tight'), /more than --memory 10 MB/)
  t.is((await train('tight').ended).code, 0)
  t.is(lastLoss('tight'), lastLoss('ample'))
})

test('with ample memory, a short batch of text runs as one graph, to the same loss', async t => {
  const { folder, write } = await runFolder(t)
  writeFileSync(join(folder, 'base.gguf'), ggufFile(tinyLlama()))
  const settings = { model: undefined, base: 'base.gguf', adapter: { context: 16 }, batch: 16, steps: 5 }
  const yaml = await write('lora.yaml', settings)
  const init = { cwd: folder, env: { XDG_CACHE_HOME: join(folder, 'cache') } }
  const lossWith = async (memory: string, plan: RegExp): Promise<number> => {
    await spawnMurmur(t, ['train', yaml, '-d', memory, '--backend', 'cpu', '--memory', memory], init).ended
    const events = readFileSync(join(folder, memory, 'events.jsonl'), 'utf8')
    t.regex(events, plan)
    return JSON.parse(events.split('\n').findLast(line => line.includes('"type":"evaluation"'))!).loss
  }
  t.true(Math.abs((await lossWith('4GB', /as one graph/)) - (await lossWith('10MB', /loss in chunks/))) < 1e-4)
})

test('bench finetune prints speed, peak and predicted memory', async t => {
  const base = join((await runFolder(t)).folder, 'base.gguf')
  writeFileSync(base, ggufFile(tinyLlama()))
  const { code, last } = await spawnMurmur(t, ['bench', 'finetune', '--base', base, '--context', '16']).ended
  t.is(code, 0)
  t.true(Number(last.tokensPerSecond) > 0)
  const ratio = Number(last.predictedBytes) / Number(last.peakBytes)
  t.true(ratio > 0.5 && ratio < 2, `${ratio}`)
})
