import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { ggufFile } from '../support/gguf-file.ts'
import { spawnMurmur } from '../support/murmur-process.ts'
import { runFolder } from '../support/run-folder.ts'
import { tinyLlama } from '../support/tiny-gguf.ts'

const NETWORK = ['--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns', '--no-relay', '--threads', '1']

type Process = ReturnType<typeof spawnMurmur>

/** The log-probabilities of a greedy completion. */
async function complete(server: Process, model: string): Promise<number[]> {
  const { url } = await server.object(({ type }) => type === 'serving')
  const body = JSON.stringify({ model, prompt: 'the ', max_tokens: 4, temperature: 0, logprobs: 1 })
  const response = await fetch(new URL('/v1/completions', String(url)), { method: 'POST', body })
  const { choices } = (await response.json()) as { choices: [{ logprobs: { token_logprobs: number[] } }] }
  return choices[0].logprobs.token_logprobs
}

test('a swarm tunes a soft prompt, which is served and exported but never merged', async t => {
  const adapter = { virtualTokens: 4, initText: 'the', context: 12 }
  const { folder, text, yaml } = await runFolder(t, { name: 'tuned', model: undefined, base: 'base.gguf', adapter })
  writeFileSync(join(folder, 'base.gguf'), ggufFile(tinyLlama()))
  const murmur = (...args: string[]): Process => spawnMurmur(t, args, { cwd: folder })
  const stop = async (...all: Process[]): Promise<void> => {
    for (const each of all) each.kill('SIGINT')
    for (const each of all) t.is((await each.ended).code, 0)
  }

  const first = murmur('start', yaml, '-d', 'a', '--wait-for', '2', '--serve', '0', ...NETWORK)
  const joiner = murmur('join', (await first.listening()).invitations[0]!, '--data', text, '-d', 'b', ...NETWORK)
  t.is((await joiner.event('trainer')).parameters, 4 * 32)
  await joiner.event('exchange', ({ outcome }) => outcome === 'ok')
  const { loss } = await first.event('evaluation', ({ step }) => step >= 100)
  const untrained = first.all('evaluation')[0]!.loss
  t.true(loss < untrained)
  const live = await complete(first, 'tuned')
  await stop(first, joiner)
  const { last: evaluated } = await murmur('evaluate', 'a').ended
  t.true(Number(evaluated.validationLoss) < untrained, JSON.stringify({ evaluated, untrained }))

  const serving = ['--port', '0', '--weights', 'float32', '--threads', '1']
  const [alone, shared] = [murmur('serve', 'a', ...serving), murmur('serve', 'base.gguf', '--adapter', 'a', ...serving)]
  const tuned = await complete(alone, 'tuned')
  t.deepEqual(await complete(shared, 'tuned'), tuned)
  const untuned = await complete(shared, 'base')
  t.notDeepEqual(tuned, untuned)
  t.notDeepEqual(live, untuned)
  await stop(alone, shared)

  t.is((await murmur('export', 'a', '--peft', 'peft').ended).code, 0)
  const config = JSON.parse(readFileSync(join(folder, 'peft/adapter_config.json'), 'utf8'))
  t.like(config, { peft_type: 'PROMPT_TUNING', num_virtual_tokens: 4 })
  for (const [command, flag] of [
    ['export', '--huggingface'],
    ['export', '--onnx'],
    ['export', '--gguf'],
    ['quantize', '--output'],
    ['shrink', '--output'],
  ] as const) {
    const { code, last } = await murmur(command, 'a', flag, 'merged').ended
    t.is(code, 2)
    t.regex(JSON.stringify(last), /does not work with prompt tuning/)
  }
  t.false(existsSync(join(folder, 'merged')))
})
