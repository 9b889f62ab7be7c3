import { cp, mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import type { ExecutionContext } from 'ava'
import { ggufFile } from '../support/gguf-file.ts'
import { sizes, tinyGpt2 } from '../support/tiny-gguf.ts'
import { tinyModelFolder } from '../support/tiny-model-folder.ts'
import { read, root } from './pages.ts'

const HUB_MODELS = ['HuggingFaceTB/SmolLM2-135M-Instruct', 'allenai/OLMo-2-0425-1B-Instruct']
const SHIPPED = ['texts/help-desk', 'texts/moby-dick']

const examples = (subject: string): (readonly [string, string])[] =>
  Array.from({ length: 24 }, (_, i) => [`where is ${subject} ${i}`, i % 2 ? 'sent' : 'late'] as const)

const chats = (subject: string): string =>
  examples(subject)
    .map(([question, answer]) => [
      { role: 'user', content: question },
      { role: 'assistant', content: answer },
    ])
    .map(messages => JSON.stringify({ messages }))
    .join('\n')

const table = (subject: string): string => [['text', 'category'], ...examples(subject)].join('\n')

function idx(...shape: number[]): Buffer {
  const header = Buffer.from(Uint32Array.of(0x800 + shape.length, ...shape).buffer).swap32()
  const values = Uint8Array.from({ length: shape.reduce((a, b) => a * b) }, (_, i) => i % 3)
  return gzipSync(Buffer.concat([header, values]))
}

/** With enough positions for a conversation. */
function chatModel(): Buffer {
  const { metadata, tensors } = tinyGpt2()
  const context = 128
  const positions = { shape: [context, sizes.width], bytes: new Uint8Array(4 * context * sizes.width) }
  return ggufFile({
    metadata: { ...metadata, 'gpt2.context_length': context },
    tensors: { ...tensors, 'position_embd.weight': positions },
  })
}

/** Tiny versions of the files that the manual assumes its reader has. */
export async function writeReaderFiles(t: ExecutionContext, folder: string, script = ''): Promise<void> {
  const files = {
    'support.jsonl': chats('order'),
    'my-chats.jsonl': chats('parcel'),
    'validation.jsonl': chats('refund'),
    'test.jsonl': chats('card'),
    'train.csv': table('order'),
    'test.csv': table('card'),
    'texts/notes.txt': read('LICENSE').repeat(4),
    'model.gguf': chatModel(),
    'train-images-idx3-ubyte.gz': idx(200, 6, 6),
    'train-labels-idx1-ubyte.gz': idx(200),
  }
  // A local folder takes precedence over the Hub repository of the same name.
  const model = await tinyModelFolder(t)
  for (const name of HUB_MODELS) await cp(model, join(folder, name), { recursive: true })
  await mkdir(join(folder, 'texts'))
  for (const path of SHIPPED)
    if (script.includes(path)) await cp(join(root, path), join(folder, path), { recursive: true })
  for (const [name, content] of Object.entries(files)) await writeFile(join(folder, name), content)
}
