import { mkdtemp, readdir, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { plainChat } from '../../../../src/compute/data/chat/chat-template.ts'
import { jinjaChat } from '../../../../src/compute/data/chat/jinja-chat.ts'
import { byteTokenizer } from '../../../../src/compute/data/tokenizers/byte-tokenizer.ts'
import { parseTokenizer } from '../../../../src/compute/data/tokenizers/parse-tokenizer.ts'
import type { Tokenizer } from '../../../../src/compute/data/tokenizers/tokenizer.ts'
import { quantize } from '../../../../src/compute/decoder/weight-blocks.ts'
import type { WeightFormat } from '../../../../src/compute/decoder/weight-format.ts'
import { tensorOf } from '../../../../src/compute/models/model-memory.ts'
import type { ModelConfig } from '../../../../src/compute/models/registry.ts'
import { fakeQuantize } from '../../../../src/compute/weights/fake-quantize.ts'
import { sharedFloats } from '../../../../src/core/vectors/parameters.ts'
import { openGguf } from '../../../../src/pretrained/gguf/open-gguf.ts'
import { planGguf } from '../../../../src/pretrained/gguf/plan-gguf.ts'
import { writeGguf } from '../../../../src/pretrained/gguf/write-gguf.ts'
import type { LanguageModel } from '../../../../src/pretrained/language-model.ts'
import { randomLanguageModel } from '../../../support/random-language-model.ts'
import { metaspaceTokenizerJson, tinyTokenizerJson } from '../../../support/tiny-tokenizer.ts'

const { signal } = new AbortController()

const sizes = { layers: 2, width: 64, heads: 4, context: 16 }
const llama = { ...sizes, kind: 'llama', keyValueHeads: 2, inner: 96, rotaryBase: 500, epsilon: 2 ** -10 } as const
const kinds: Record<string, ModelConfig> = {
  gpt: { kind: 'gpt', ...sizes },
  'a tied llama': { ...llama, tied: true },
  'a llama': { ...llama, tied: false },
  'a pruned gpt': { kind: 'gpt', ...sizes, pruned: { heads: [2, 4], inner: [256, 32] } },
  'a pruned llama': { ...llama, tied: false, pruned: { heads: [4, 2], inner: [32, 96] } },
}

const parsed = (json: object) => parseTokenizer(Buffer.from(JSON.stringify(json)), 'tiny')

async function languageModel(settings: ModelConfig, tokenizer: Tokenizer = byteTokenizer): Promise<LanguageModel> {
  const random = await randomLanguageModel(settings, tokenizer.vocabulary + 3)
  return { name: 'tiny', settings, ...random, tokenizer, chat: plainChat, begins: [], ends: [] }
}

async function folder(t: ExecutionContext): Promise<string> {
  const path = await mkdtemp(join(tmpdir(), 'murmur-write-gguf-'))
  t.teardown(() => rm(path, { recursive: true }))
  return path
}

async function reopened(t: ExecutionContext, model: LanguageModel, weights: WeightFormat): Promise<LanguageModel> {
  const path = join(await folder(t), 'tiny.gguf')
  await writeGguf(path, await planGguf(model, weights), signal)
  return await openGguf(path)
}

for (const [kind, settings] of Object.entries(kinds)) {
  for (const [weights, bits] of [
    ['int8', 8],
    ['int4', 4],
  ] as const) {
    test(`${kind} in ${weights}: the decoder makes the same integers of the file as of the model`, async t => {
      const model = await languageModel(settings)
      const found = await reopened(t, model, weights)
      t.like(found.settings, settings)
      for (const { name, shape, matrices } of model.memory.layout.tensors) {
        const [before, after] = [model, found].map(({ memory }) => tensorOf(memory, name)) as [
          Float32Array,
          Float32Array,
        ]
        const isTable = /wte|embed_tokens|lm_head/.test(name)
        if (matrices === undefined && !isTable) {
          t.deepEqual([...after], [...before], name)
          continue
        }
        const [rows = 1, columns = 1] = shape
        const transposed = settings.kind === 'llama' || isTable
        const matrix = { inputs: transposed ? columns : rows, outputs: transposed ? rows : columns, transposed }
        const own = isTable ? 8 : bits
        t.deepEqual(quantize(after, matrix, own).codes, quantize(before, matrix, own).codes, name)
        t.notDeepEqual([...after], [...before], name)
      }
    })
  }
}

test('float32 comes back unchanged', async t => {
  const model = await languageModel(kinds['a llama']!)
  const { memory } = await reopened(t, model, 'float32')
  t.deepEqual([...memory.parameters], [...model.memory.parameters])
})

test('a model without an end token gains none', async t => {
  t.deepEqual((await reopened(t, await languageModel(kinds.gpt!), 'int8')).ends, [])
})

test('rows that are no whole blocks keep 16 bits', async t => {
  const model = await languageModel({ kind: 'gpt', ...sizes, width: 40, heads: 5 })
  const { memory } = await reopened(t, model, 'int4')
  const expected = Float16Array.from(tensorOf(model.memory, 'h.1.attn.c_attn.weight'))
  t.deepEqual([...tensorOf(memory, 'h.1.attn.c_attn.weight')], [...expected])
})

test('tokenizer, template and special tokens come back', async t => {
  const end = '<|end|>'
  const tokenizer = await parsed(tinyTokenizerJson())
  const [id] = tokenizer.encode(end)
  const template = '{% for message in messages %}{{ message.content + eos_token }}{% endfor %}'
  const chat = jinjaChat(template, { eos_token: end })
  const model = { ...(await languageModel(kinds.gpt!, tokenizer)), chat, begins: [5], ends: [id!] }
  const found = await reopened(t, model, 'int8')
  t.deepEqual([found.begins, found.ends], [[5], [id]])
  t.is(found.chat([{ role: 'user', content: 'Hi' }]), `Hi${end}`)
  const text = `the bird sings\nof 1851${end}, doesn't it?`
  t.deepEqual(found.tokenizer.encode(text), tokenizer.encode(text))
})

test('a vocabulary of SentencePiece comes back, with merges in the same order', async t => {
  const json = metaspaceTokenizerJson() as { normalizer: object; pre_tokenizer: null }
  const spaces = [
    { type: 'Prepend', prepend: '▁' },
    { type: 'Replace', pattern: { String: ' ' }, content: '▁' },
  ]
  const tokenizer = await parsed({
    ...json,
    normalizer: { type: 'Sequence', normalizers: spaces },
    pre_tokenizer: null,
  })
  const found = await reopened(t, await languageModel(kinds.gpt!, tokenizer), 'int8')
  for (const text of ['the bird', 'the é 𝄞 bird']) {
    t.deepEqual(found.tokenizer.encode(text), tokenizer.encode(text))
    t.is(found.tokenizer.decode(found.tokenizer.encode(text)), text)
  }
})

test('what GGUF cannot describe is refused', async t => {
  const experts = { kind: 'gpt', ...sizes, experts: 2, route: 'token' } as const
  const model = await languageModel(kinds.gpt!)
  await t.throwsAsync(planGguf({ ...model, settings: experts }, 'int8'), { code: 'USAGE', message: /experts/ })
  const strange = await parsed({ ...tinyTokenizerJson(), normalizer: { type: 'Lowercase' } })
  await t.throwsAsync(planGguf(await languageModel(kinds.gpt!, strange), 'int8'), { code: 'TOKENIZER_INVALID' })
})

test('an interrupted file is removed', async t => {
  const path = await folder(t)
  const planned = await planGguf(await languageModel(kinds.gpt!), 'int8')
  await t.throwsAsync(writeGguf(join(path, 'tiny.gguf'), planned, AbortSignal.abort(new Error('enough'))), {
    message: 'enough',
  })
  t.deepEqual(await readdir(path), [])
})

test('fake quantization gives the very values that the file holds', async t => {
  // Rows of 48 values are no whole blocks, and those of 160 do not divide a chunk.
  const odd = [48, 160].map((width): ModelConfig => ({ kind: 'gpt', ...sizes, layers: 1, width }))
  for (const settings of [...Object.values(kinds), ...odd]) {
    const model = await languageModel(settings)
    const rounded = { ...model.memory, parameters: sharedFloats(model.memory.layout.length) }
    for (const weights of ['int8', 'int4'] as const) {
      fakeQuantize(model.model, weights, model.memory, rounded)
      const { parameters } = (await reopened(t, model, weights)).memory
      t.true(
        parameters.every((value, i) => value === rounded.parameters[i]),
        `${weights} ${JSON.stringify(settings)}`,
      )
    }
  }
})
