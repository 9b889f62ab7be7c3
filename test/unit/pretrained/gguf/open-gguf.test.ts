import { mkdtemp, rename, rm, truncate, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { memoryLimit } from '../../../../src/core/machine/free-memory.ts'
import { isGguf } from '../../../../src/pretrained/gguf/is-gguf.ts'
import { describeGguf, openGguf } from '../../../../src/pretrained/gguf/open-gguf.ts'
import { loadModel } from '../../../../src/pretrained/load-model.ts'
import { type GgufContent, ggufFile } from '../../../support/gguf-file.ts'
import {
  gptLayout,
  llamaLayout,
  llamaSettings,
  parametersFor,
  sizes,
  tinyGpt2,
  tinyLlama,
  tokens,
} from '../../../support/tiny-gguf.ts'

const END = tokens.length - 1

async function written(t: ExecutionContext, content: Uint8Array | GgufContent): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'murmur-gguf-'))
  t.teardown(() => rm(folder, { recursive: true }))
  const path = join(folder, 'tiny.gguf')
  await writeFile(path, content instanceof Uint8Array ? content : ggufFile(content))
  return path
}

test('opens a GPT-2 with its tokenizer, template and special tokens', async t => {
  const path = await written(t, tinyGpt2())
  const { settings, memory, tokenizer, chat, begins, ends, name } = await openGguf(path)
  t.is(name, 'tiny')
  await rename(path, `${path}.part`)
  t.true(await isGguf(`${path}.part`))
  t.false(await isGguf(dirname(path)))
  t.like(settings, { kind: 'gpt', ...sizes })
  t.deepEqual(Float32Array.from(memory.parameters), parametersFor(gptLayout))
  t.is(tokenizer.decode(tokenizer.encode('the bird sings<|end|>')), 'the bird sings<|end|>')
  t.deepEqual([...tokenizer.encode('the<|end|>')], [tokens.indexOf('the'), END])
  t.is(chat([{ role: 'user', content: 'Hi' }]), 'user: Hi<|end|>assistant: ')
  t.deepEqual([begins, ends], [[], [END]])
})

test('refuses what is no model, or one that cannot be computed, in one line that says why', async t => {
  const { metadata, tensors } = tinyGpt2()
  const { 'token_embd.weight': embedding, ...others } = tensors
  const cases: [content: Uint8Array | GgufContent, problem: RegExp][] = [
    [Buffer.from('It was a dark night.'), /expected a GGUF file, found one that begins with "It w"/],
    [Buffer.alloc(0), /expected a whole header.*found 0 bytes: it is truncated/],
    [
      { metadata: { ...metadata, 'general.architecture': 'mamba' }, tensors },
      /architectures gpt2, llama, .*, found mamba/,
    ],
    [{ metadata: { ...metadata, 'gpt2.block_count': 1 }, tensors }, /the model has no tensor blk\.1\./],
    [{ metadata: { ...metadata, 'gpt2.attention.head_count': 3 }, tensors }, /divisible by `heads`, 3/],
    [
      { metadata: { ...metadata, 'tokenizer.ggml.pre': 'viking' }, tensors },
      /for tokenizer\.ggml\.pre, found "viking"/,
    ],
    [
      { metadata: { ...metadata, 'tokenizer.chat_template': '{% if %}' }, tensors },
      /expected a chat template in Jinja/,
    ],
    [{ metadata, tensors: others }, /expected embeddings of all \d+ tokens, found 0/],
    [
      { metadata, tensors: { ...others, 'token_embd.weight': { ...embedding!, type: 16 } } },
      /expected tensor token_embd\.weight in a format that murmur reads, found IQ2_XXS/,
    ],
  ]
  for (const [content, problem] of cases) {
    const error = await t.throwsAsync(openGguf(await written(t, content)), {
      code: 'CHECKPOINT_INVALID',
      message: problem,
    })
    t.notRegex(error!.message, /\n/)
  }
  const bare = Object.fromEntries(Object.entries(metadata).filter(([key]) => !key.startsWith('tokenizer.')))
  await t.throwsAsync(openGguf(await written(t, { metadata: bare, tensors })), {
    code: 'CHECKPOINT_INVALID',
    message: /for tokenizer\.ggml\.model, found nothing/,
  })
  await t.throwsAsync(openGguf('/nowhere/tiny.gguf'), { code: 'STORAGE_FAILED' })
})

test('a file that is cut short anywhere is refused', async t => {
  const whole = ggufFile(tinyGpt2())
  const path = await written(t, whole)
  for (let length = whole.length - 32; length > 0; length = Math.floor(length * 0.8)) {
    await truncate(path, length)
    await t.throwsAsync(openGguf(path), { code: 'CHECKPOINT_INVALID', message: /truncated|begins with/ }, `${length}`)
  }
})

test('a model that needs more memory than the machine has is refused before anything is read', async t => {
  const { metadata, tensors } = tinyGpt2()
  const width = 65_536
  const rows = Math.ceil(memoryLimit() / width / 4) + 1
  const embedding = { shape: [rows, width], type: 2, bytes: new Uint8Array(0) }
  const path = await written(t, {
    metadata: { ...metadata, 'gpt2.embedding_length': width },
    tensors: { ...tensors, 'token_embd.weight': embedding },
  })
  await truncate(path, rows * width) // without blocks on the disk
  await t.throwsAsync(openGguf(path), { code: 'USAGE', message: /needs \d.* GB of memory, and \d.* GB are free/ })
})

test('opens a Llama, with the units of queries and keys in the order of transformers', async t => {
  const path = await written(t, tinyLlama())
  const { settings, memory } = await openGguf(path)
  t.like(settings, { kind: 'llama', ...llamaSettings })
  t.deepEqual(Float32Array.from(memory.parameters), parametersFor(llamaLayout))
  const last = await loadModel(await describeGguf(path), ({ part }) => part === 'blocks-1')
  t.deepEqual(last.memory.layout.tensors.length, 9)
  for (const { name, offset, length } of last.memory.layout.tensors) {
    const { offset: at } = memory.layout.tensors.find(tensor => tensor.name === name)!
    t.deepEqual(last.memory.parameters.slice(offset, offset + length), memory.parameters.slice(at, at + length))
  }
})
