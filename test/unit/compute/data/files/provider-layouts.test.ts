import test from 'ava'
import { type Conversation, readExamples } from '../../../../../src/compute/data/examples/read-examples.ts'
import { findTextFiles } from '../../../../../src/compute/data/text-input.ts'
import { fileWith, inputs, jsonl } from '../../../../support/data-files.ts'

type Read = Pick<Conversation, 'turns' | 'tools' | 'unread'>

async function read(path: string): Promise<Read[]> {
  const { files } = await findTextFiles({ paths: [path], directory: inputs }, {})
  return await Array.fromAsync(readExamples(files[0]!, {}), ({ turns, tools, unread }) => ({ turns, tools, unread }))
}

const lines = (...records: unknown[]): string => fileWith('a.jsonl', jsonl(records))
const weather = (object: string, string: string): object => ({
  name: 'weather',
  parameters: { type: object, properties: { city: { type: string } } },
})
const call = (city: string): object => ({ function: { name: 'weather', arguments: { city } } })

const OPENAI = {
  messages: [
    { role: 'system', content: 'Be brief.' },
    { role: 'user', content: 'Oslo or Rome?' },
    { role: 'assistant', reasoning_content: 'Look both up.', tool_calls: [call('Oslo'), call('Rome')] },
    { role: 'tool', content: '{"degrees": 3}' },
    { role: 'tool', content: '{"degrees": 19}' },
    { role: 'assistant', content: 'Rome.' },
  ],
  tools: [{ type: 'function', function: weather('object', 'string') }],
}

const VERTEX = {
  systemInstruction: { role: 'system', parts: [{ text: 'Be brief.' }] },
  contents: [
    { role: 'user', parts: [{ text: 'Oslo or Rome?', functionCall: null }] },
    {
      role: 'model',
      parts: [
        { text: 'Look both up.', thought: true },
        ...['Oslo', 'Rome'].map(city => ({ functionCall: { name: 'weather', args: { city } } })),
      ],
    },
    { parts: [3, 19].map(degrees => ({ functionResponse: { name: 'weather', response: { degrees } } })) },
    { role: 'model', parts: [{ text: 'Rome.' }] },
  ],
  tools: [{ functionDeclarations: [weather('OBJECT', 'STRING')] }],
}

test("Vertex AI's records give the conversation of OpenAI's, in every form", async t => {
  const expected = await read(lines(OPENAI))
  const snakeCase = JSON.stringify(VERTEX).replaceAll(/(?<=function|system)[A-Z]/g, each => `_${each.toLowerCase()}`)
  const cells = Object.values(VERTEX).map(cell => `"${JSON.stringify(cell).replaceAll('"', '""')}"`)
  for (const path of [
    lines(VERTEX),
    fileWith('a.jsonl', snakeCase),
    fileWith('a.txt', jsonl([VERTEX])),
    fileWith('a.json', JSON.stringify({ first: VERTEX })),
    fileWith('a.csv', `${Object.keys(VERTEX)}\n${cells}\n`),
  ])
    t.deepEqual(await read(path), expected, path)
  const { contents } = VERTEX
  t.deepEqual(await read(fileWith('a.json', JSON.stringify({ contents }))), await read(lines({ contents })))
})

test('other contents are no conversation, and parts without text are refused by name', async t => {
  await t.throwsAsync(read(lines({ id: 1, contents: 'A passage.' })), { message: /found the fields id, contents/ })
  const wrapper = { contents: [{ prompt: 'a', completion: 'b' }] }
  t.is((await read(fileWith('a.json', JSON.stringify(wrapper))))[0]!.turns[1]!.content, 'b')
  const contents = [{ role: 'user', parts: [{ text: 'What is this?' }, { fileData: { fileUri: 'gs://a/b.png' } }] }]
  await t.throwsAsync(read(lines({ contents })), { message: /line 1: expected only text and functions .* fileData$/ })
})

test("Cohere's Chatbot is the assistant", async t => {
  const chat = (...roles: string[]) => lines({ messages: roles.map((role, i) => ({ role, content: `${i}` })) })
  t.deepEqual(await read(chat('System', 'User', 'Chatbot')), await read(chat('system', 'user', 'assistant')))
})

test("a provider's own tools are left out by name, but a function needs its name", async t => {
  const [expected] = await read(lines(OPENAI))
  const tools = [{ type: 'code_interpreter' }, ...OPENAI.tools, { googleSearch: {} }]
  t.deepEqual(await read(lines({ ...OPENAI, tools })), [
    { ...expected, unread: ['code_interpreter in tools', 'googleSearch in tools'] },
  ])
  for (const tool of [{ type: 'function' }, { description: 'a' }, {}])
    await t.throwsAsync(read(lines({ ...OPENAI, tools: [tool] })), { message: /functions with a "name"/ })
})
