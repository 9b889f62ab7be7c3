import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import OpenAI from 'openai'
import { folderWith } from '../support/data-files.ts'
import { ggufFile } from '../support/gguf-file.ts'
import { spawnMurmur } from '../support/murmur-process.ts'
import { tinyLlama } from '../support/tiny-gguf.ts'

const text = Array.from({ length: 300 }, (_, i) => `the bird ${i} `).join('')
const cwd = folderWith({ 'tiny.gguf': ggufFile(tinyLlama()), 'birds.txt': text })
const base = join(cwd, 'tiny.gguf')

/** What each served model answers when only one text is valid. */
async function answers(t: ExecutionContext, ...options: string[]): Promise<string[]> {
  const server = spawnMurmur(t, ['serve', base, '--port', '0', '--threads', '1', ...options], { cwd })
  const { url } = await server.object(({ type }) => type === 'serving')
  const client = new OpenAI({ baseURL: `${url}v1`, apiKey: 'none', maxRetries: 0 })
  const body = { prompt: 'the', response_format: { type: 'json_object', schema: { const: [1, 1, 1, 1, 1] } } }
  const texts = await Array.fromAsync(
    client.models.list(),
    async ({ id }) => (await client.completions.create({ model: id, ...body })).choices[0]!.text,
  )
  server.kill('SIGINT')
  t.is((await server.ended).code, 0)
  return texts
}

test.serial('a schema holds for a base and its adapter', async t => {
  const { code, err } = await spawnMurmur(
    t,
    ['train', '--base', base, '--data', 'birds.txt', '--steps', '1', '-d', 'run', '--set', 'name=tuned'],
    { cwd },
  ).ended
  t.is(code, 0, err)
  t.deepEqual(await answers(t, '--adapter', 'run'), ['[1,1,1,1,1]', '[1,1,1,1,1]'])
})

test.serial('a schema holds with pipeline parallelism', async t => {
  const lender = spawnMurmur(t, ['lend', base, '--listen', '/ip4/127.0.0.1/tcp/0', '--no-mdns'], { cwd })
  const { invitations } = await lender.object(({ type }) => type === 'lending')
  t.deepEqual(await answers(t, '--borrow', (invitations as string[])[0]!, '--borrow-always'), ['[1,1,1,1,1]'])
})
