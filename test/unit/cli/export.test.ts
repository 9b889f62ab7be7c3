import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'ava'
import { plainChat } from '../../../src/compute/data/chat/chat-template.ts'
import { jinjaChat } from '../../../src/compute/data/chat/jinja-chat.ts'
import { describeModelFolder } from '../../../src/pretrained/huggingface/model-folder.ts'
import { chatOf, exportedTemplate } from '../../../src/pretrained/language-model.ts'
import { ggufFile } from '../../support/gguf-file.ts'
import { murmurInProcess } from '../../support/murmur-in-process.ts'
import { runFolder } from '../../support/run-folder.ts'
import { tinyLlama, tokens } from '../../support/tiny-gguf.ts'
import { STOP, specialIds, TEMPLATE, tinyModelFolder } from '../../support/tiny-model-folder.ts'

const exported = (...args: string[]) => murmurInProcess('export', ...args).ended

test('template and special tokens survive GGUF and a folder that held another model', async t => {
  const folder = await tinyModelFolder(t)
  const [gguf, out] = [join(folder, 'out.gguf'), join(folder, 'out')]
  t.regex((await exported(folder, '--gguf', gguf)).stderr, /llama\.cpp will give texts/)
  await mkdir(out)
  await writeFile(join(out, 'chat_template.jinja'), 'of another model')
  await exported(gguf, '--huggingface', out, '--force')
  const { chat, special, begins, ends } = await describeModelFolder(out)
  t.deepEqual(
    [chat.source?.jinja, special, begins, ends],
    [TEMPLATE, specialIds, [specialIds.bos], [specialIds.eos, STOP]],
  )
  const config = JSON.parse(await readFile(join(out, 'config.json'), 'utf8'))
  t.like(config, { bos_token_id: specialIds.bos, eos_token_id: specialIds.eos, pad_token_id: specialIds.pad })
})

test("a GGUF file's tokenizer gets the fields that Python requires, and its first token", async t => {
  const { folder } = await runFolder(t)
  const [gguf, out] = [join(folder, 'base.gguf'), join(folder, 'out')]
  const { metadata, tensors } = tinyLlama()
  await writeFile(gguf, ggufFile({ metadata: { ...metadata, 'tokenizer.ggml.add_bos_token': true }, tensors }))
  const { stderr } = await exported(gguf, '--huggingface', out, '--gguf', join(folder, 'out.gguf'))
  t.regex(stderr, /llama\.cpp begins chats with/)
  const { tokenizer, begins } = await describeModelFolder(out)
  t.like(tokenizer.json(), {
    added_tokens: [{ single_word: false, lstrip: false, rstrip: false }],
    decoder: { add_prefix_space: true, trim_offsets: true },
  })
  t.deepEqual(begins, [tokens.length - 1])
})

test('a model without a template gets one that renders chats as murmur does', t => {
  const messages = (['system', 'user', 'assistant', 'user'] as const).map(role => ({ role, content: role }))
  for (const begins of [[], [1]]) {
    const template = exportedTemplate({ chat: plainChat, begins })
    t.is(jinjaChat(template, { bos_token: '<s>' })(messages), '<s>'.repeat(begins.length) + plainChat(messages))
    t.is(chatOf('out', template, {}), plainChat)
  }
})

test("Ollama's Modelfile has the chat template, with its texts quoted and no second <s>", async t => {
  const folder = await tinyModelFolder(t)
  const system = `{% if messages[0]['role'] != 'system' %}say "hi"\n{% endif %}`
  await writeFile(join(folder, 'chat_template.jinja'), TEMPLATE.replace('{% for', `${system}{% for`))
  await exported(folder, '--gguf', join(folder, 'out.gguf'))
  t.is(
    await readFile(join(folder, 'out.Modelfile'), 'utf8'),
    String.raw`FROM ./out.gguf
TEMPLATE """{{ if .System }}{{ "system " }}{{ .System }}{{ "<stop>user " }}{{ else }}{{ "say \U00000022hi\U00000022\nuser " }}{{ end }}
{{- range .Messages }}{{ if eq .Role "user" }}{{ .Content }}
{{- else if eq .Role "assistant" }}{{ "<stop>assistant " }}{{ .Content }}{{ "<stop>user " }}{{ end }}
{{- end }}{{ "<stop>assistant" }}"""
`,
  )
})

test('flags that do not fit are refused', async t => {
  const folder = await tinyModelFolder(t)
  const refuses = (message: RegExp, ...flags: string[]) =>
    t.throwsAsync(exported(folder, ...flags), { code: 'USAGE', message })
  await refuses(/got none/)
  await refuses(/--gguf beside --weights/, '--huggingface', join(folder, 'out'), '--weights', 'int8')
  await refuses(/--onnx: expected a run/, '--onnx', join(folder, 'out.onnx'))
  await refuses(/already exists/, '--gguf', join(folder, 'config.json'))
})
