import { createOpenAICompatible } from '@ai-sdk/openai-compatible'
import { generateText, jsonSchema, type LanguageModel, Output, stepCountIs, streamText, tool } from 'ai'
import type { ExecutionContext } from 'ava'
import OpenAI from 'openai'
import { zodResponseFormat } from 'openai/helpers/zod'
import * as z from 'zod'
import { pydanticSchemas, violations, zodSchemas } from '../support/json-schemas.ts'
import { spawnMurmur } from '../support/murmur-process.ts'
import { hubFolder, SMOL_LM, withPython } from '../support/references.ts'

/** Completed answers, spread evenly over both clients, streamed and not. */
const ANSWERS = Number(process.env.MURMUR_TEST_ANSWERS ?? 12)
const MAX_TOKENS = 160

interface Clients {
  name: string
  openai: OpenAI
  model: LanguageModel
}

interface Request {
  title: string
  prompt: string
  seed: number
  stream: boolean
}

/** @returns undefined if the answer ran into the token limit */
async function withOpenAi(
  { openai, name }: Clients,
  { title, prompt, seed, stream }: Request,
): Promise<string | undefined> {
  const response_format = zodSchemas[title]
    ? zodResponseFormat(zodSchemas[title], title)
    : { type: 'json_schema' as const, json_schema: { name: title, schema: pydanticSchemas[title] } }
  const body = {
    model: name,
    messages: [{ role: 'user' as const, content: prompt }],
    seed,
    response_format,
    max_tokens: MAX_TOKENS,
  }
  if (!stream) {
    const { message, finish_reason } = (await openai.chat.completions.create(body)).choices[0]!
    return finish_reason === 'length' ? undefined : message.content!
  }
  const parts = await Array.fromAsync(
    await openai.chat.completions.create({ ...body, stream }),
    part => part.choices[0]!,
  )
  return parts.at(-1)!.finish_reason === 'length' ? undefined : parts.map(({ delta }) => delta.content).join('')
}

async function withAiSdk({ model }: Clients, { title, prompt, seed, stream }: Request): Promise<string | undefined> {
  const output = Output.object<unknown>({ schema: zodSchemas[title] ?? jsonSchema(pydanticSchemas[title]!) })
  const init = { model, prompt, seed, output, maxOutputTokens: MAX_TOKENS, maxRetries: 0 }
  try {
    const result = stream ? streamText(init) : await generateText(init)
    if ((await result.finishReason) === 'length') return undefined
    await result.output // throws unless the SDK's own validation passes
    return await result.text
  } catch (error) {
    if ((error as { finishReason?: string }).finishReason === 'length') return undefined
    throw error
  }
}

async function checkSchemas(t: ExecutionContext, clients: Clients): Promise<void> {
  const schemas = [
    ...Object.entries(zodSchemas).map(([title, each]) => [title, z.toJSONSchema(each)] as const),
    ...Object.entries(pydanticSchemas),
  ]
  let seed = 0
  for (let completed = 0; completed < ANSWERS; seed++) {
    t.true(seed < 2 * ANSWERS, 'most answers complete')
    const [title, schema] = schemas[seed % schemas.length]!
    const prompt = `Give a short example of a ${title} in JSON.`
    const text = await (completed % 2 ? withAiSdk : withOpenAi)(clients, {
      title,
      prompt,
      seed,
      stream: completed % 4 > 1,
    })
    if (text === undefined) continue
    t.is(violations(schema, text), '', title)
    completed++
  }
  t.log(`${ANSWERS} completed answers are valid; ${seed - ANSWERS} more reached the token limit`)
}

const prompt = 'What is the weather in Paris?'
const inputSchema = z.object({ city: z.enum(['Paris', 'Tokyo']) })
const RESULT = 'It is 23 degrees and sunny in Paris.'

async function callWithOpenAi(t: ExecutionContext, { openai, name }: Clients, stream: boolean): Promise<void> {
  const messages: OpenAI.ChatCompletionMessageParam[] = [{ role: 'user', content: prompt }]
  const tools = [{ type: 'function' as const, function: { name: 'weather', parameters: z.toJSONSchema(inputSchema) } }]
  const ask = async (tool_choice: 'required' | 'none') => {
    const body = { model: name, messages, tools, tool_choice, temperature: 0, max_tokens: 60 }
    const { completions } = openai.chat
    return (await (stream ? completions.stream(body).finalChatCompletion() : completions.create(body))).choices[0]!
  }
  const { message, finish_reason } = await ask('required')
  const call = message.tool_calls![0] as OpenAI.ChatCompletionMessageFunctionToolCall
  t.deepEqual([finish_reason, JSON.parse(call.function.arguments)], ['tool_calls', { city: 'Paris' }])
  messages.push(message, { role: 'tool', tool_call_id: call.id, content: RESULT })
  t.regex((await ask('none')).message.content!, /23|sunny/)
}

async function callWithAiSdk(t: ExecutionContext, { model }: Clients, stream: boolean): Promise<void> {
  const init = {
    ...{ model, prompt, temperature: 0, maxOutputTokens: 60, stopWhen: stepCountIs(2) },
    tools: { weather: tool({ inputSchema, execute: () => RESULT }) },
    prepareStep: ({ stepNumber }: { stepNumber: number }) =>
      ({ toolChoice: stepNumber === 0 ? 'required' : 'none' }) as const,
  }
  const [called, answered] = await (stream ? streamText(init) : await generateText(init)).steps
  t.like(called!.toolResults, [{ input: { city: 'Paris' }, output: RESULT }])
  t.regex(answered!.text, /23|sunny/)
}

withPython("SmolLM2 keeps to schemas and calls tools, for OpenAI's client and the Vercel AI SDK", async t => {
  const server = spawnMurmur(t, [
    'serve',
    await hubFolder(SMOL_LM),
    '--port',
    '0',
    '--threads',
    '1',
    '--context',
    '1024',
  ])
  const { url, model: name } = (await server.object(({ type }) => type === 'serving')) as { url: string; model: string }
  const baseURL = `${url}v1`
  const model = createOpenAICompatible({ name: 'murmur', baseURL, supportsStructuredOutputs: true })(name)
  const clients = { name, model, openai: new OpenAI({ baseURL, apiKey: 'none', maxRetries: 0 }) }
  for (const stream of [false, true]) {
    await callWithOpenAi(t, clients, stream)
    await callWithAiSdk(t, clients, stream)
  }
  await checkSchemas(t, clients)
})
