import test, { type ExecutionContext } from 'ava'
import type OpenAI from 'openai'
import { jinjaChat } from '../../../src/compute/data/chat/jinja-chat.ts'
import { openGenerator } from '../../../src/compute/decoder/open-generator.ts'
import { Generation } from '../../../src/compute/generate/generation.ts'
import type { LargerModels } from '../../../src/compute/generate/larger-models.ts'
import { TokenMask } from '../../../src/compute/generate/token-mask.ts'
import { RemoteGenerator } from '../../../src/peer/answering/remote-generator.ts'
import { violations } from '../../support/json-schemas.ts'
import { LogitsGenerator } from '../../support/logits-generator.ts'
import { servedModel, tinyLanguageModel } from '../../support/served-model.ts'
import { virtualClock } from '../../support/virtual-clock.ts'

const question = { model: 'tiny', messages: [{ role: 'user' as const, content: 'Hi' }], seed: 1 }
const parameters = { type: 'object', properties: { city: { type: 'string' } }, required: ['city'] }
const tools = [{ name: 'weather', parameters }, { name: 'time' }].map(each => ({ type: 'function', function: each }))
const format = (schema: unknown) => ({ response_format: { type: 'json_schema', json_schema: { name: 'a', schema } } })
const call = (name: string, json: string): string =>
  `<tool_call>\n{"name": "${name}", "arguments": ${json}}\n</tool_call>`

const ask = async (client: OpenAI, fields: object) =>
  (await client.chat.completions.create({ ...question, ...fields })).choices[0]!

async function scripted(t: ExecutionContext, components: Parameters<typeof servedModel>[2] = {}) {
  const generator = new LogitsGenerator(2000)
  const { client } = await servedModel(t, {}, { generator, clock: virtualClock(), ...components })
  /** Finish reason, content and calls of a model that wants to say `text`. A stream must give the same. */
  const answer = async (text: string, fields: object) => {
    generator.text = text
    const streamed = await client.chat.completions.stream({ ...question, ...fields }).finalChatCompletion()
    const [whole, parts] = [await ask(client, fields), streamed.choices[0]!].map(({ finish_reason, message }) => [
      finish_reason,
      message.content || null,
      ...(message.tool_calls ?? []).map(
        each => each.type === 'function' && each.function.name + each.function.arguments,
      ),
    ])
    t.deepEqual(parts, whole)
    return whole!
  }
  return { client, generator, answer }
}

test('content parts are joined by newlines, and what llama-server accepts is accepted', async t => {
  const { client, generator } = await scripted(t)
  generator.text = 'an answer of more than sixteen tokens'
  const content = ['Repeat the word', 'swordfish'].map(text => ({ type: 'text', text }))
  await ask(client, { messages: [{ role: 'user', content, tool_calls: null, function_call: null }] })
  t.deepEqual(generator.prompts, ['Repeat the word\nswordfish'])
  const accepted = [
    { seed: 2 ** 63 },
    { tools, tool_choice: 'none' },
    { stream_options: { include_usage: null } },
    { top_k: -1, max_tokens: -1 },
    { max_completion_tokens: -1, stop: '' },
  ]
  for (const fields of accepted) t.is((await ask(client, fields)).message.content, generator.text)
  t.is(
    (await client.completions.create({ model: 'tiny', prompt: 'a', max_tokens: -1 })).choices[0]!.text,
    generator.text,
  )
})

test('penalties count generated tokens: presence once, frequency each time', async t => {
  const greedy = (penalties: object): string => {
    const generation = new Generation(
      { prompt: [0, 0], count: 5, seed: 0, temperature: 0, ...penalties },
      { context: 9, symbols: 2 },
    )
    const logits = Float32Array.of(1.5, 0)
    return Array.from({ length: 5 }, () => generation.read(logits)!.token).join('')
  }
  t.deepEqual([{}, { presencePenalty: 2 }, { frequencyPenalty: 1 }].map(greedy), ['00000', '01000', '00101'])
  const { client } = await scripted(t)
  const text = async (fields: object) =>
    (await ask(client, { temperature: 0, max_tokens: 7, ...fields })).message.content
  t.is(await text({ presence_penalty: 1 }), '",\\]}""')
  t.is(await text({ frequency_penalty: 1 }), '",\\]}",')
})

test('batched requests each keep to their own schema, on both routes', async t => {
  const { client } = await servedModel(t, {}, { clock: virtualClock() })
  const schemas = [1, 2, 3].map(n => ({ type: 'array', items: { enum: [n, null] }, minItems: 3 * n, maxItems: 3 * n }))
  const [free, ...answers] = await Promise.all([{}, ...schemas.map(format)].map(fields => ask(client, fields)))
  for (const [i, { message }] of answers.entries()) t.is(violations(schemas[i]!, message.content!), '')
  t.deepEqual(free, await ask(client, {}))
  const { choices } = await client.completions.create({ model: 'tiny', prompt: 'a', n: 2, ...format({ const: null }) })
  t.deepEqual(
    choices.map(({ text }) => text),
    ['null', 'null'],
  )
})

test('a late mask holds up only its own sequence', async t => {
  const generator = await openGenerator(await tinyLanguageModel(), { sequences: 2 })
  t.teardown(() => generator.close())
  const tokens = (init: object) =>
    Array.fromAsync(
      generator.generate({ prompt: [1, 2], count: 1, seed: 0, ...init }, new AbortController().signal),
      each => each.token,
    )
  const mask = TokenMask.allocate(256)
  const late = tokens({ mask })
  t.is((await tokens({ count: 5 })).length, 5)
  new TokenMask(mask).publish(Int32Array.of(1 << 7))
  t.deepEqual(await late, [7])
})

test('tool_choice decides between text and calls, streamed or not', async t => {
  const { answer } = await scripted(t)
  const city = '{"city": "}\\"</tool_call>é"}'
  const both = `${call('weather', city)}\n${call('time', '{}')}`
  t.deepEqual(await answer('é < 日\n<tool', { tools }), ['stop', 'é < 日\n<tool'])
  t.deepEqual(await answer(`Sure.\n${both}`, { tools }), ['tool_calls', 'Sure.', `weather${city}`, 'time{}'])
  t.deepEqual(await answer(both, { tools, parallel_tool_calls: false }), ['tool_calls', null, `weather${city}`])
  t.deepEqual(await answer(`<${call('tame', '[]')}`, { tools }), ['tool_calls', '<', 'time{}'])
  t.deepEqual(await answer(both, { tools, tool_choice: 'none' }), ['stop', both])
  t.deepEqual(await answer('', { tools, tool_choice: tools[1] }), ['tool_calls', null, 'time{}'])
  t.like(await answer('', { tools, tool_choice: 'required' }), ['tool_calls', null])
  t.is((await answer(both, { tools, tool_choice: 'required' })).length, 3)
  t.is((await answer(both, { tools, tool_choice: 'required', parallel_tool_calls: true })).length, 4)
  t.deepEqual(await answer(both, { tools, stop: 'ity' }), ['length', null, 'weather{"c'])
  const json = { tools, response_format: { type: 'json_object' } }
  t.deepEqual(await answer('{"a"= 1}', json), ['stop', '{"a": 1}'])
  t.deepEqual(await answer(call('time', '{}'), json), ['tool_calls', null, 'time{}'])
})

test('allowed_tools holds calls to its list, and keeps all tools in the prompt', async t => {
  const { answer, client, generator } = await scripted(t)
  const only = (mode: string, ...listed: unknown[]) => ({
    tools,
    tool_choice: { type: 'allowed_tools', allowed_tools: { mode, tools: listed } },
  })
  const weather = call('weather', '{"city": "Oslo"}')
  t.deepEqual(await answer('Hello', only('auto', tools[1])), ['stop', 'Hello'])
  t.regex(generator.prompts[0]!, /"name": "weather"/)
  for (const mode of ['auto', 'required']) {
    t.regex(String((await answer(weather, only(mode, tools[0])))[2]), /^weather/)
    t.regex(String((await answer(weather, only(mode, tools[1])))[2]), /^time/)
  }
  t.deepEqual(await answer('', only('required', tools[1])), ['tool_calls', null, 'time{}'])
  t.deepEqual(await answer(weather, only('auto')), ['stop', weather])
  const unknown = { type: 'function', function: { name: 'other' } }
  for (const fields of [only('auto', tools[0], unknown), only('required'), only('none', tools[0])])
    await t.throwsAsync(ask(client, fields), { message: /400.*tool_choice/ })
})

test('definitions, calls and results reach a model whose template drops them', async t => {
  const { client, generator } = await scripted(t)
  const { message } = await ask(client, { tools, tool_choice: tools[1] })
  const result = { role: 'tool', tool_call_id: message.tool_calls![0]!.id, content: 'noon' }
  await ask(client, { tools, messages: [...question.messages, message, result], max_tokens: 1 })
  const [first, second] = generator.prompts
  t.regex(first!, /"name": "weather", "parameters": \{"type": "object".*Hi$/s)
  t.is(second, `${first}${call('time', '{}')}\n<tool_response>\nnoon\n</tool_response>`)
})

test("a template with Llama 3's syntax renders tools itself", async t => {
  const calls = `{% for c in m.tool_calls or [] %}{"name": "{{ c.function.name }}", "parameters": {{ c.function.arguments | tojson }} {{- '}' }}{% endfor %}`
  const chat = jinjaChat(`{{ tools | tojson }}{% for m in messages %}{{ m.content }}${calls}{% endfor %}`, {})
  const { answer, generator } = await scripted(t, { chat })
  t.deepEqual(await answer('{"name": "time", "parameters": []}', { tools }), ['tool_calls', null, 'time{}'])
  t.deepEqual(await answer('{"name": "Ada"}', { tools }), ['stop', '{"name": "Ada"}'])
  t.regex(generator.prompts[0]!, /^\[.*\]Hi$/)
})

test('a request that cannot be enforced gets a 400 with the cause, also as a stream', async t => {
  const { client } = await scripted(t)
  const cases: [object, string, RegExp][] = [
    [format({ not: { const: 1 } }), 'response_format', /`not` is not supported/],
    [format({ description: 'a'.repeat(70_000) }), 'response_format', /at most 65536 characters/],
    [format(JSON.parse(`${'{"items":'.repeat(99)}{}${'}'.repeat(99)}`)), 'response_format', /64 levels/],
    [format(undefined), 'response_format.json_schema.schema', /a JSON Schema/],
    [{ response_format: { type: 'xml' } }, 'response_format.type', /json_object/],
    [{ ...format({}), stop: '}' }, 'stop', /cut the JSON/],
    [
      { tools: [{ type: 'function', function: { name: 'f', strict: true, parameters: { minProperties: 1 } } }] },
      'tools.0.function.parameters',
      /`minProperties`/,
    ],
    [{ tools: [{ type: 'custom' }] }, 'tools.0.type', /function/],
    [{ tools: [tools[0], tools[0]] }, 'tools.1.function.name', /unique/],
    [{ tools: [tools[0]], tool_choice: tools[1] }, 'tool_choice', /in `tools`/],
    [
      { messages: [{ role: 'assistant', tool_calls: [{ function: { name: 'f', arguments: '{' } }] }] },
      'messages.0.tool_calls.0.function.arguments',
      /JSON object/,
    ],
  ]
  for (const [fields, param, message] of cases)
    t.like(await t.throwsAsync(ask(client, { ...fields, stream: true }), { message }), { status: 400, param })
})

test('constraints and penalties stay with the local model, or are refused', async t => {
  const larger: LargerModels = { context: 4000, generate: () => t.fail(), review: () => t.fail() }
  const local = await scripted(t, { escalation: { larger, mode: 'confirm' } })
  const remote = await scripted(t, { generator: new RemoteGenerator(larger) })
  local.generator.text = '1'
  for (const fields of [format({ const: 1 }), { presence_penalty: 1 }]) {
    t.is((await ask(local.client, fields)).message.content, '1')
    await t.throwsAsync(ask(local.client, { ...fields, escalate: 'always' }), { message: /^400 .*`escalate`/ })
    await t.throwsAsync(ask(remote.client, fields), { message: /^400 .*need a local model/ })
  }
})

test('without fetch metadata, as over plain HTTP, the origin decides', async t => {
  const { url } = await servedModel(t, { cors: ['http://app.example'] }, { generator: new LogitsGenerator(20) })
  const status = async (origin: string): Promise<number> =>
    (await fetch(`${url}v1/completions`, { method: 'POST', headers: { origin }, body: '{"prompt": "a"}' })).status
  const origins = [new URL(url).origin, 'http://app.example', 'http://app.example:81', 'null']
  t.deepEqual(await Promise.all(origins.map(status)), [200, 200, 403, 403])
})

test('a tool that is not strict is held to as much of its schema as can be enforced', async t => {
  const { answer } = await scripted(t)
  const properties = {
    file: { anyOf: [{ type: 'string', format: 'path' }, { type: 'null' }] },
    tags: { type: 'array', items: { enum: ['a'] }, uniqueItems: true },
  }
  const fields = { tools: [{ type: 'function', function: { name: 'open', parameters: { properties } } }] }
  const json = '{"file": "/x", "tags": ["a"]}'
  t.is((await answer(call('open', json.replace('"a"', '"b"')), fields))[2], `open${json}`)
})

test('template variables, reasoning, numbers and an unfinished message reach the prompt', async t => {
  const source =
    "{% for m in messages %}[{{ m.reasoning_content }}{{ m.content }}]{% endfor %}{% if add_generation_prompt %}[{{ 'quick' if enable_thinking is false else '' }}{% endif %}"
  const { client, generator } = await scripted(t, { chat: jinjaChat(source, {}) })
  const after = (message: object) => ({ messages: [...question.messages, { role: 'assistant', ...message }] })
  await ask(client, { chat_template_kwargs: { enable_thinking: false, messages: [] } })
  await ask(client, { ...after({ content: 'He', reasoning_content: 'R' }), continue_final_message: true })
  const json = '{"id": 9400111899223456001, "kg": 2.0}'
  await ask(client, after({ tool_calls: [{ function: { name: 'f', arguments: json } }] }))
  t.deepEqual(generator.prompts, ['[Hi][quick', '[Hi][RHe', `[Hi][${call('f', json)}][`])
  const tool = '{"type": "function", "function": {"parameters": {"default": 1.0}, "name": "f"}}'
  const body = `{"messages": [{"role": "user", "content": "Hi"}], "tools": [${tool}]}`
  await fetch(`${client.baseURL}/chat/completions`, { method: 'POST', body })
  t.true(generator.prompts[3]!.includes(tool))
  await t.throwsAsync(client.responses.create({ input: 'Hi' }), { message: /^404 .*chat\/completions/ })
})
