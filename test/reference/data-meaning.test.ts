import { hash } from 'node:crypto'
import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ExampleSet } from '../../src/compute/data/examples/example-set.ts'
import { openText, textData } from '../../src/compute/data/text-data.ts'
import { dataInit, folderWith, inputs, jsonl } from '../support/data-files.ts'
import { llamaServer } from '../support/llama-server.ts'
import { murmurInProcess } from '../support/murmur-in-process.ts'
import { hubFolder, runPython, SMOL_LM, withLlamaCpp, withPython } from '../support/references.ts'

interface Rendered {
  jinja: string
  files: { input_ids: number[]; assistant_masks: number[] }[][]
  prompts: string[]
}

const END = 2
const CPU = ['--backend', 'cpu', '--threads', '1']

const render = (folder: string, paths: string[], prompts: object[] = []): Promise<Rendered> =>
  runPython('render_data_files.py', { folder, paths, prompts, cache: folderWith({}) })
const murmur = async (...args: string[]): Promise<string> => (await murmurInProcess(...args).ended).stdout
const post = async (url: string, route: string, body: object) =>
  JSON.parse(await (await fetch(new URL(route, url), { method: 'POST', body: JSON.stringify(body) })).text())

withPython("files get the tokens and masks of `datasets` and transformers under Qwen3's template", async t => {
  const folder = await hubFolder(SMOL_LM, { weights: false })
  const names = [
    'reasoning.jsonl',
    'long-argument.jsonl',
    'tools.jsonl',
    'lists.jsonl',
    'labels.parquet',
    'date.parquet',
  ]
  const paths = names.map(name => join(inputs, 'meaning', name))
  const { jinja, files } = await render(folder, paths)
  const file = join(folder, 'tokenizer.json')
  const tokenizer = { kind: 'file', file, sha256: hash('sha256', readFileSync(file)) }
  const settings = textData.settings.parse({ tokenizer, fields: { prompt: 'text', completion: 'label' } })
  for (const [i, rows] of files.entries()) {
    const { found, input } = await openText(
      settings,
      dataInit(paths[i]!, { format: { template: { jinja }, begins: [], ends: [END] } }),
    )
    const set = await ExampleSet.open(found.files, input, 1000)
    t.teardown(() => set.close())
    // Without the newline behind the end token, which a model never generates.
    const expected = rows.map(row => ({
      tokens: row.input_ids.slice(0, -1),
      trained: row.assistant_masks.slice(0, -1).map(Boolean),
    }))
    t.deepEqual(
      set.sizes.map((_, at) => set.at(at)),
      expected,
      names[i],
    )
  }
})

const parameters = { type: 'object', properties: { box: { type: 'string' } } }
const tools = [{ type: 'function', function: { name: 'find', description: 'Finds <é>.', parameters } }]
const calls = ['1', 'é'].map(box => ({ id: box, type: 'function', function: { name: 'find', arguments: { box } } }))
const messages = [
  { role: 'user', content: 'Where?' },
  { role: 'assistant', content: 'Wait.', tool_calls: calls },
  ...calls.map(({ id }) => ({ role: 'tool', content: `Shelf ${id}`, tool_call_id: id })),
]

for (const kind of ['a template that drops tools', 'no template']) {
  withLlamaCpp(
    `murmur, transformers and llama.cpp build the prompt that was learned on a base with ${kind}`,
    async t => {
      const records = [1, 2].map(i => ({ tools, messages: [...messages, { role: 'assistant', content: `${i}.` }] }))
      const folder = folderWith({ 'calls.jsonl': jsonl(records) })
      const at = (name: string): string => join(folder, name)
      const change = (name: string, keys: object): void =>
        writeFileSync(at(name), JSON.stringify({ ...JSON.parse(readFileSync(at(name), 'utf8')), ...keys }))
      cpSync(join(inputs, '../stored/d400c9fe/base'), at('base'), { recursive: true })
      change('base/config.json', { max_position_embeddings: 1024 })
      if (kind === 'no template') {
        change('base/tokenizer_config.json', { chat_template: undefined })
        rmSync(at('base/chat_template.jinja'), { force: true })
      }
      const settings = ['--base', at('base'), '--set', "data.system=It's a shelf."]
      const [{ spans }] = JSON.parse(await murmur('data', at('calls.jsonl'), ...settings, '--json')).samples
      const learned = spans
        .slice(0, -1)
        .map(({ text }: { text: string }) => text)
        .join('')
      t.regex(learned, /It's a shelf.*<tools>.*<tool_call>.*<tool_response>/s)
      await murmur(
        'train',
        ...settings,
        '--data',
        at('calls.jsonl'),
        '--steps',
        '1',
        '--batch',
        '1',
        '-d',
        at('run'),
        ...CPU,
      )
      await murmur('export', at('run'), '--huggingface', at('out'), '--gguf', at('out.gguf'))

      const { prompts } = await render(at('out'), [], [{ conversation: messages, tools, add_generation_prompt: true }])
      t.is(prompts[0], learned)
      const llama = await llamaServer(t, at('out.gguf'))
      t.like(await post(llama, '/apply-template', { messages, tools }), { prompt: learned })
      t.regex(readFileSync(at('out.Modelfile'), 'utf8'), /It's a shelf/)

      const server = murmurInProcess('serve', at('run'), '--port', '0', ...CPU)
      t.teardown(async () => void (await server.stop()))
      const request = { model: at('run'), messages, tools, max_tokens: 1 }
      const { tokens } = await post(llama, '/tokenize', { content: learned })
      t.like(await post(await server.printed(/http:\S+/), '/v1/chat/completions', request), {
        usage: { prompt_tokens: tokens.length },
      })
    },
  )
}
