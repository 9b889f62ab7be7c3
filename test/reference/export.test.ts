import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { ExecutionContext } from 'ava'
import OpenAI from 'openai'
import { byteLevelJson } from '../../src/compute/data/tokenizers/tokenizer-json.ts'
import { generate } from '../../src/serve/generate.ts'
import { openModel } from '../../src/serve/open-model.ts'
import { llamaServer } from '../support/llama-server.ts'
import { murmurInProcess } from '../support/murmur-in-process.ts'
import { runPython, SMOL_LM, withLlamaCpp } from '../support/references.ts'
import { runFolder } from '../support/run-folder.ts'
import { sentencePieceJson, tinyModelFolder } from '../support/tiny-model-folder.ts'
import { tinyTokenizerJson } from '../support/tiny-tokenizer.ts'

const maxTokens = 16

const murmur = (...args: string[]) => murmurInProcess(...args).ended

async function askMurmur(path: string, content: string) {
  await using model = await openModel(path, { weights: 'float32', parallel: 1 })
  const { text, finishReason, promptTokens } = await generate(model, {
    messages: [{ role: 'user', content }],
    maxTokens,
    temperature: 0,
  })
  return {
    answer: { text, finishReason, promptTokens },
    questionTokens: [...model.begins, ...model.tokenizer.encode(content)],
  }
}

async function askLlamaCpp(t: ExecutionContext, path: string, content: string) {
  const url = await llamaServer(t, path)
  const { choices, usage } = await new OpenAI({ baseURL: `${url}/v1`, apiKey: 'none' }).chat.completions.create({
    model: 'exported',
    messages: [{ role: 'user', content }],
    max_tokens: maxTokens,
    temperature: 0,
  })
  const { message, finish_reason: finishReason } = choices[0]!
  const tokenized = await fetch(`${url}/tokenize`, {
    method: 'POST',
    body: JSON.stringify({ content, add_special: true }),
  })
  return {
    answer: { text: message.content, finishReason, promptTokens: usage?.prompt_tokens },
    questionTokens: ((await tokenized.json()) as { tokens: number[] }).tokens,
  }
}

interface FineTuning {
  base: string
  /** The base for transformers, if the adapter cannot name it. */
  baseFolder?: string
  question: string
  answer: string
  /** llama.cpp prints the space in front of SentencePiece's first word, which transformers and murmur strip. */
  llamaCppAnswer?: string
  system?: string
  settings: object
  /** bos, eos and pad. */
  special: (string | null)[]
}

/** Teaches a base an answer, and expects it from every export in every program. @returns the adapter's configuration */
async function checkExports(t: ExecutionContext, tuning: FineTuning): Promise<object> {
  const { base, baseFolder, answer, system, settings, special } = tuning
  const { folder } = await runFolder(t)
  const at = (name: string): string => join(folder, name)
  const examples = Array.from({ length: 8 }, (_, i) => ({ prompt: `${i}. ${tuning.question}`, completion: answer }))
  const question = examples[0]!.prompt
  await writeFile(at('chats.jsonl'), examples.map(example => JSON.stringify(example)).join('\n'))
  const data = { paths: [at('chats.jsonl')], system }
  await writeFile(at('tune.yaml'), JSON.stringify({ base, data, batch: 1, evaluation: { batches: 1 }, ...settings }))
  await murmur('train', at('tune.yaml'), '--directory', at('run'), '--backend', 'cpu', '--threads', '1')
  await murmur('export', at('run'), '--huggingface', at('out'), '--gguf', at('out.gguf'))

  const expected = await askMurmur(at('run'), question)
  t.like(expected.answer, { text: answer, finishReason: 'stop' })
  t.not((await askMurmur(base, question)).answer.text, answer)
  t.deepEqual(await askMurmur(at('out'), question), expected)
  const text = tuning.llamaCppAnswer ?? answer
  t.deepEqual(await askLlamaCpp(t, at('out.gguf'), question), { ...expected, answer: { ...expected.answer, text } })
  const sources = [{ folder: at('out') }, { folder: at('out/adapter'), adapter: true, base: baseFolder }]
  const [merged, peft] = await runPython<object[]>('answer_chats.py', { sources, question, maxTokens })
  t.deepEqual(merged, { ...expected, special })
  t.deepEqual(peft, { ...expected, special })
  return JSON.parse(await readFile(at('out/adapter/adapter_config.json'), 'utf8'))
}

withLlamaCpp('fine-tuned SmolLM2 answers alike in murmur, transformers, PEFT and llama.cpp', async t => {
  const config = await checkExports(t, {
    base: SMOL_LM,
    question: 'Add ½ cup of what?',
    answer: 'Powdered starlight.',
    system: "You're a cook.\nBe brief.",
    settings: { adapter: { rank: 4 }, steps: 10, optimizer: { learningRate: 0.002 } },
    special: ['<|im_start|>', '<|im_end|>', '<|im_end|>'],
  })
  t.like(config, { base_model_name_or_path: SMOL_LM })
})

const tiny = {
  question: 'the bird é',
  answer: 'sings',
  settings: { adapter: { rank: 8, context: 64 }, steps: 150, optimizer: { learningRate: 0.01 } },
}

function normalizingTokenizer(): object {
  const normalizers = [
    { type: 'Prepend', prepend: '▁' },
    { type: 'Replace', pattern: { String: ' ' }, content: '▁' },
  ]
  return { ...sentencePieceJson(), normalizer: { type: 'Sequence', normalizers }, pre_tokenizer: null }
}

withLlamaCpp('so does a SentencePiece GGUF base, which begins with <s> and stops at its second end token', async t => {
  const baseFolder = await tinyModelFolder(t, { tokenizer: normalizingTokenizer() })
  const base = join(baseFolder, 'base.gguf')
  await murmur('export', baseFolder, '--gguf', base, '--weights', 'float32')
  await checkExports(t, { ...tiny, base, baseFolder, llamaCppAnswer: ' sings', special: ['<s>', '</s>', '<pad>'] })
})

withLlamaCpp("so does an adapter with its site's expert, which has learned nearly everything", async t => {
  const baseFolder = await tinyModelFolder(t, { tokenizer: normalizingTokenizer() })
  const adapter = { rank: 4, context: 64, expert: true, expertRate: 10, skipExpertEvery: 0 }
  const settings = { adapter, steps: 150, optimizer: { learningRate: 0.001 } }
  const special = ['<s>', '</s>', '<pad>']
  const config = await checkExports(t, { ...tiny, settings, base: baseFolder, llamaCppAnswer: ' sings', special })
  t.like(config, { r: 8, lora_alpha: 32 })
})

withLlamaCpp('so does a byte-level GPT-2 folder without a chat template, converted from GGUF', async t => {
  const { folder, text, write } = await runFolder(t)
  const at = (name: string): string => join(folder, name)
  await writeFile(at('tokenizer.json'), JSON.stringify(tinyTokenizerJson()))
  const model = { layers: 2, width: 64, heads: 2, context: 64 }
  const data = { paths: [text], tokenizer: { file: at('tokenizer.json') } }
  await murmur(
    'train',
    await write('base.yaml', { model, data, steps: 2 }),
    '--directory',
    at('run'),
    '--backend',
    'cpu',
  )
  await murmur('export', at('run'), '--gguf', at('base.gguf'))
  await murmur('export', at('base.gguf'), '--huggingface', at('base'))
  await checkExports(t, { ...tiny, base: at('base'), special: [null, '<|end|>', null] })
})

withLlamaCpp('a model trained from scratch without an end token generates alike in llama.cpp', async t => {
  const { folder, text, write } = await runFolder(t)
  // Token 11, which llama.cpp takes for the end unless told otherwise, is the space.
  const pieces = Array.from({ length: 256 }, (_, id) => Uint8Array.of(id - 11 + 0x20))
  const file = join(folder, 'tokenizer.json')
  await writeFile(file, JSON.stringify(byteLevelJson({ pieces, special: [], words: true })))
  const yaml = await write('scratch.yaml', { steps: 200, data: { paths: [text], tokenizer: { file } } })
  const [run, gguf] = [join(folder, 'run'), join(folder, 'out.gguf')]
  await murmur('train', yaml, '--directory', run, '--backend', 'cpu', '--threads', '1')
  await murmur('export', run, '--gguf', gguf, '--weights', 'float32')
  t.deepEqual(await askLlamaCpp(t, gguf, 'the b'), await askMurmur(run, 'the b'))
})
