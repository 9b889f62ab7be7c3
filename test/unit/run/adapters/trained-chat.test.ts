import test from 'ava'
import type { ChatTemplate, TemplateMessage, Tool } from '../../../../src/compute/data/chat/chat-template.ts'
import { jinjaChat } from '../../../../src/compute/data/chat/jinja-chat.ts'
import { asInLlamaCpp } from '../../../../src/compute/data/chat/template-defaults.ts'
import { ExampleSet } from '../../../../src/compute/data/examples/example-set.ts'
import type { FoundPrompt, PromptTraits } from '../../../../src/compute/data/examples/site-prompt.ts'
import { openText, type TextConfig } from '../../../../src/compute/data/text-data.ts'
import { byteTokenizer as tokenizer } from '../../../../src/compute/data/tokenizers/byte-tokenizer.ts'
import { ollamaModelfile } from '../../../../src/pretrained/gguf/ollama-modelfile.ts'
import { promptWarning, scoredChat, sharedChat, trainedChat } from '../../../../src/run/adapters/trained-chat.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { dataInit, fileWith, jsonl } from '../../../support/data-files.ts'

const specification = parseSpecification('{}')
const Q = { role: 'user', content: 'Q' } as const
const tools: Tool[] = [{ type: 'function', function: { name: 'route' } }]

const turns = (lead = '', opening = ''): string =>
  `{% for m in messages %}[{{ m.role }}]{% if m.role == 'assistant' and loop.last %}${lead}{% endif %}{{ m.content }}{% endfor %}{% if add_generation_prompt %}[assistant]${opening}{% endif %}`
const SWITCHED = turns('<think></think>', '{% if enable_thinking is false %}<think></think>{% endif %}')

const modelOf = (chat: ChatTemplate) => ({ tokenizer, begins: [], ends: [], chat })
const trained = (jinja: string, traits: Partial<PromptTraits> = {}, systemMessage?: string): ChatTemplate =>
  trainedChat(modelOf(jinjaChat(jinja, {})), specification, {
    systemMessage,
    promptTraits: { variables: {}, hasReasoning: false, hasTools: false, ...traits },
  })

async function found(records: object[], redaction?: { replace: boolean }): Promise<FoundPrompt> {
  const rows = records.map(record => ({ prompt: 'Q', completion: 'A', ...record }))
  const text = jsonl(rows).replaceAll('"spelled"', '0.50')
  const { found, input } = await openText(
    specification.data as TextConfig,
    dataInit(fileWith('a.jsonl', text), { redaction }),
  )
  // The second set comes from the cache.
  ;(await ExampleSet.open(found.files, input, Infinity)).close()
  const cached = await ExampleSet.open(found.files, input, Infinity)
  cached.close()
  return cached.notes.prompt!
}

test('a system message is shared if nearly all examples have it', async t => {
  const withSystems = (...systems: string[]) => found(systems.map(system => ({ system })))
  t.like(await withSystems('S', 'S'), { systemMessage: 'S', messagesDiffer: false })
  t.like(await withSystems('S', 'T'), { systemMessage: undefined, messagesDiffer: true })
})

test('a variable is shared if nearly all examples have its value', async t => {
  const records = Array.from({ length: 10 }, (_, i) => ({
    chat_template_kwargs: { most: i > 0, some: i > 1, id: i, rate: 'spelled' },
  }))
  const variables = { most: true, rate: '0.50' }
  t.deepEqual((await found(records)).promptTraits, { variables, hasReasoning: false, hasTools: false })
})

test('shared variables are redacted as the examples are', async t => {
  const { promptTraits } = await found([{ chat_template_kwargs: { desk: 'ann@example.org' } }], { replace: true })
  t.deepEqual(promptTraits!.variables, { desk: '[mail]' })
})

test('one example with tools or reasoning counts, however late', async t => {
  const { promptTraits } = await found([...Array(1000).fill({}), { tools }, { completion: '<think>R</think>A' }])
  t.like(promptTraits, { hasTools: true, hasReasoning: true })
})

test('variables of any type are defaults, a request overrides them, and unused ones are left out', t => {
  const variables = { a: "it's {{ x }}\n", b: [-1.5, null, { c: { d: false } }], unused: 'secret', 'a b': 1, if: 1 }
  const jinja = `{{ a }}{{ b | tojson }}${turns()}`
  const chat = trained(jinja, { variables })
  t.is(chat([Q]), jinjaChat(jinja, {})([Q], { variables }))
  t.regex(chat([Q], { variables: { a: 'own' } }), /^own\[-1\.5/)
  t.notRegex(chat.source!.jinja, /secret/)
})

test('without reasoning, the prompt holds the empty think block, unless a request asks to think', t => {
  const closed = '[user]Q[assistant]<think></think>'
  for (const [jinja, open] of [
    [SWITCHED, '[user]Q[assistant]'],
    [turns('<think></think>', '<think>'), '[user]Q[assistant]<think>'],
  ] as const) {
    const chat = trained(jinja)
    t.deepEqual([chat([Q]), chat([Q], { variables: { enable_thinking: false } })], [closed, closed])
    t.is(chat([Q], { variables: { enable_thinking: true } }), open)
    t.deepEqual(
      [asInLlamaCpp(chat)([Q]), asInLlamaCpp(chat)([Q], { variables: { enable_thinking: 1 } })],
      [closed, open],
    )
    t.deepEqual(
      [trained(jinja, { hasReasoning: true })([Q]), sharedChat(chat)([Q]), scoredChat(chat)([Q])],
      [open, open, open],
    )
    t.is(promptWarning('It', chat), undefined)
  }
})

test('a blank system message counts as none', t => {
  for (const content of ['', ' \n', [{ type: 'text', text: '' }]]) {
    const messages = [{ role: 'system', content } as TemplateMessage, Q]
    t.is(trained(turns(), {}, 'S')(messages), '[system]S[user]Q[assistant]')
    t.is(trained(turns())(messages), '[user]Q[assistant]')
  }
})

test("a base's own tool syntax stays unless tools were trained, or may have been", t => {
  const jinja = `{% if tools is not none %}[TOOLS]{{ tools | tojson }}{% endif %}${turns()}`
  t.is(jinjaChat(jinja, {})([Q]), '[user]Q[assistant]')
  t.regex(trained(jinja)([Q], { tools }), /^\[TOOLS\]/)
  const earlier = trainedChat(modelOf(jinjaChat(jinja, {})), specification, { systemMessage: 'S' })
  for (const chat of [trained(jinja, { hasTools: true }), earlier]) t.regex(chat([Q], { tools }), /You can call/)
})

test('content parts beside tools give the prompt of their text', t => {
  const call = { type: 'function', function: { name: 'route', arguments: {} } } as const
  const conversation = (content: unknown): TemplateMessage[] =>
    [{ role: 'user' }, { role: 'assistant', tool_calls: [call] }, { role: 'tool' }].map(
      message => ({ ...message, content }) as TemplateMessage,
    )
  const chat = trained(turns(), { hasTools: true })
  const parts = ['a', 'b'].map(text => ({ type: 'text', text }))
  t.is(chat(conversation(parts), { tools }), chat(conversation('a\nb'), { tools }))
  t.regex(chat(conversation([{ type: 'image' }]), { tools }), /You can call.*'image'/s)
})

test('a Modelfile puts the system message into the last question where the template does, and lacks tools', t => {
  const jinja =
    "{% for m in messages %}{% if m.role == 'user' %}[Q]{% if loop.last and messages[0].role == 'system' %}{{ messages[0].content }} {% endif %}{{ m.content }}[A]{% elif m.role == 'assistant' %}{{ m.content }}.{% endif %}{% endfor %}"
  const chat = trained(jinja, {}, 'S')
  const { content, chat: written } = ollamaModelfile('a.gguf', modelOf(chat))!
  t.is(
    content,
    `FROM ./a.gguf
TEMPLATE """{{ if .System }}{{ "[Q]" }}{{ else }}{{ "[Q]" }}{{ end }}
{{- range $i, $_ := .Messages }}{{ if eq .Role "user" }}{{ if eq (len (slice $.Messages $i)) 1 }}{{ if $.System }}{{ $.System }}{{ " " }}{{ else }}{{ "S " }}{{ end }}{{ end }}{{ .Content }}
{{- else if eq .Role "assistant" }}{{ "[A]" }}{{ .Content }}{{ ".[Q]" }}{{ end }}
{{- end }}{{ "[A]" }}"""
`,
  )
  t.is(promptWarning('It', chat, written), undefined)
  t.regex(promptWarning('It', trained(jinja, { hasTools: true }, 'S'), written)!.message, /conversation with tools has/)
})
