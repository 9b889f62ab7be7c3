import test from 'ava'
import OpenAI from 'openai'
import { jinjaChat } from '../../../src/compute/data/chat/jinja-chat.ts'
import { huggingFaceTokenizer } from '../../../src/compute/data/tokenizers/huggingface-tokenizer.ts'
import type { TokenizerJson } from '../../../src/compute/data/tokenizers/tokenizer-json.ts'
import type { GeneratedToken, TokenGenerator } from '../../../src/compute/generate/token-generator.ts'
import { type Clock, systemClock } from '../../../src/core/time/clock.ts'
import { abortable } from '../../../src/core/time/deadline.ts'
import { chatFormat } from '../../../src/serve/protocol/chat-format.ts'
import { servedModel as describedModel } from '../../../src/serve/served-model.ts'
import { ScriptedGenerator } from '../../support/scripted-generator.ts'
import { servedModel, tinyLanguageModel } from '../../support/served-model.ts'
import { metaspaceTokenizerJson } from '../../support/tiny-tokenizer.ts'
import { until } from '../../support/until.ts'

const messages = [{ role: 'user', content: 'Where do starlings go?' }] as const
const unmeasured = { logProbability: 0, margin: 0, alternatives: [], offset: 0 }
const question = { model: 'tiny', messages: [...messages], seed: 5, max_tokens: 40 }

test('a chat and a completion are answered, and say how many tokens they took', async t => {
  const { client } = await servedModel(t)
  const [listed] = (await client.models.list()).data
  t.is(listed?.id, 'tiny')
  t.is((await client.models.retrieve('tiny')).object, 'model')

  const chat = await client.chat.completions.create(question)
  const [choice] = chat.choices
  t.is(choice?.message.role, 'assistant')
  t.is(choice?.finish_reason, 'length')
  t.deepEqual(chat.usage, { prompt_tokens: 22, completion_tokens: 40, total_tokens: 62 })

  const prompt = 'Where do starlings go?'
  const completion = await client.completions.create({ model: 'tiny', prompt, seed: 5, max_tokens: 40 })
  t.is(completion.choices[0]!.text, choice!.message.content!)
  const other = await client.completions.create({ model: 'tiny', prompt, seed: 6, max_tokens: 40 })
  t.not(other.choices[0]?.text, completion.choices[0]?.text)
})

test('every prompt begins as the model has learned, unless its own chat template writes that', async t => {
  const generator = new ScriptedGenerator(128)
  const begins = ['^'.charCodeAt(0)]
  const plain = await servedModel(t, {}, { generator, begins })
  await plain.client.chat.completions.create(question)
  await plain.client.completions.create({ model: 'tiny', prompt: 'a' })
  const templated = await servedModel(t, {}, { generator, begins, chat: ([message]) => `own ${message!.content}` })
  await templated.client.chat.completions.create(question)
  t.deepEqual(generator.prompts, ['^Where do starlings go?', '^a', 'own Where do starlings go?'])
})

test('of several models, a request chooses one by its name', async t => {
  const second = new ScriptedGenerator(64)
  second.text = 'by the second'
  const others = [describedModel({ ...(await tinyLanguageModel()), name: 'second' }, second)]
  const { client, url } = await servedModel(t, {}, { others })
  t.deepEqual(
    (await client.models.list()).data.map(({ id }) => id),
    ['tiny', 'second'],
  )
  t.like(await client.models.retrieve('second'), { id: 'second', context_length: 64 })
  const answer = await client.chat.completions.create({ ...question, model: 'second' })
  t.like(answer, { model: 'second', choices: [{ message: { content: 'by the second' } }] })
  const refused = { message: /Unknown model "third": expected "tiny", "second"/ }
  await t.throwsAsync(client.chat.completions.create({ ...question, model: 'third' }), refused)
  const body = JSON.stringify({ prompt: 'a', max_tokens: 1 })
  t.like(await (await fetch(new URL('/v1/completions', url), { method: 'POST', body })).json(), { model: 'tiny' })
})

test('a stream has the same answer, part by part', async t => {
  const { client } = await servedModel(t)
  const whole = await client.chat.completions.create(question)
  const parts = []
  for await (const part of await client.chat.completions.create({ ...question, stream: true })) parts.push(part)
  t.is(parts.map(({ choices }) => choices[0]?.delta.content ?? '').join(''), whole.choices[0]!.message.content!)
  t.is(new Set(parts.map(({ id }) => id)).size, 1)
  t.deepEqual(
    parts.flatMap(({ choices }, i) => (choices[0]?.delta.role ? [i] : [])),
    [0],
  )
  t.deepEqual(
    parts.flatMap(({ choices }) => choices[0]?.finish_reason ?? []),
    ['length'],
  )
  t.true(parts.every(part => !('usage' in part)))

  const counted = []
  const withUsage = { ...question, stream: true, stream_options: { include_usage: true } } as const
  for await (const part of await client.chat.completions.create(withUsage)) counted.push(part)
  t.deepEqual(counted.at(-1)?.choices, [])
  t.deepEqual(counted.at(-1)?.usage, whole.usage)
})

test('an answer ends before a stop string, which spans several tokens', async t => {
  const { client } = await servedModel(t)
  const ask = { model: 'tiny', prompt: 'a', seed: 1, max_tokens: 60 }
  const { text } = (await client.completions.create(ask)).choices[0]!
  const stop = text.slice(20, 24)
  const cut = (await client.completions.create({ ...ask, stop: ['never in this text', stop] })).choices[0]!
  t.is(cut.text, text.slice(0, text.indexOf(stop)))
  t.is(cut.finish_reason, 'stop')
  let streamed = ''
  for await (const { choices } of await client.completions.create({ ...ask, stop, stream: true })) {
    streamed += choices[0]!.text
  }
  t.is(streamed, cut.text)
})

test('probabilities come in the shape of each route', async t => {
  const { client } = await servedModel(t)
  const chat = await client.chat.completions.create({ ...question, logprobs: true, top_logprobs: 3, temperature: 0 })
  const tokens = chat.choices[0]!.logprobs!.content!
  t.is(tokens.length, 40)
  t.is(Buffer.from(tokens.flatMap(({ bytes }) => bytes!)).toString(), chat.choices[0]!.message.content!)
  for (const { top_logprobs, token, logprob } of tokens) {
    t.is(top_logprobs.length, 3)
    t.deepEqual([top_logprobs[0]!.token, top_logprobs[0]!.logprob], [token, logprob])
    t.true(logprob <= 0 && top_logprobs[1]!.logprob <= logprob)
  }

  const { choices } = await client.completions.create({
    model: 'tiny',
    prompt: 'a',
    max_tokens: 9,
    seed: 1,
    logprobs: 2,
  })
  const { text, logprobs } = choices[0]!
  t.is(logprobs!.token_logprobs!.length, 9)
  t.is(Object.keys(logprobs!.top_logprobs![0]!).length, 2)
  t.deepEqual(
    logprobs!.tokens!.map((_, i) => text.slice(logprobs!.text_offset![i], logprobs!.text_offset![i + 1])).join(''),
    text,
  )
})

test('the bytes of tokens that are parts of a character are its own', async t => {
  const tokenizer = await huggingFaceTokenizer(metaspaceTokenizerJson() as TokenizerJson, 'test')
  const tokens = [...tokenizer.encode('a 🐳é')].map(token => ({ ...unmeasured, token }))
  const { content } = chatFormat.probabilities(tokens, tokenizer) as { content: { bytes: number[] }[] }
  t.is(Buffer.from(content.flatMap(({ bytes }) => bytes)).toString(), ' a 🐳é')
})

test('several answers differ, and the first is the one that comes alone', async t => {
  const { client } = await servedModel(t)
  const alone = await client.chat.completions.create(question)
  const several = await client.chat.completions.create({ ...question, n: 3 })
  const texts = several.choices.map(({ message }) => message.content)
  t.is(new Set(texts).size, 3)
  t.is(texts[0], alone.choices[0]!.message.content)
  t.is(several.usage!.completion_tokens, 120)
})

test('a wrong request hears what is wrong, in the shape of OpenAI', async t => {
  const { client, url } = await servedModel(t)
  const refused = async (fields: object, expected: object) => {
    const error = await t.throwsAsync<InstanceType<typeof OpenAI.APIError>>(
      client.chat.completions.create({ ...question, ...fields }),
      { instanceOf: OpenAI.APIError },
    )
    t.like(error, { type: 'invalid_request_error', ...expected })
  }
  await refused({ temperature: 5 }, { status: 400, param: 'temperature' })
  await refused({ n: 100 }, { status: 400, param: 'n' })
  await refused({ messages: [{ role: 'robot', content: '' }] }, { status: 400, param: 'messages.0.role' })
  await refused({ tools: [{ type: 'function' }] }, { status: 400, param: 'tools.0.function' })
  await refused({ model: 'gpt-5' }, { status: 404, param: 'model', code: 'model_not_found' })
  await refused({ messages: [{ role: 'user', content: 'a'.repeat(5 << 20) }] }, { status: 413, code: 'too_large' })
  const long = { messages: [{ role: 'user', content: 'a'.repeat(500) }] }
  await refused(long, { status: 400, code: 'context_length_exceeded' })
  await t.throwsAsync(client.chat.completions.create({ ...question, ...(long as typeof question) }), {
    message: /500 tokens.* 127/,
  })
  const endless = { messages: [{ role: 'user', content: 'a'.repeat(5000) }] }
  await t.throwsAsync(client.chat.completions.create({ ...question, ...(endless as typeof question) }), {
    message: /5000 characters.* 127 tokens/,
  })
  // A million wrong messages would keep the server busy for minutes.
  await refused({ messages: Array(1_000_000).fill({}) }, { status: 400, code: 'too_many_items' })
  t.is((await fetch(`${url}v1/completions`, { method: 'POST', body: 'no JSON' })).status, 400)
  const wrong = (body: object) =>
    client.completions.create({ model: 'tiny', ...body } as OpenAI.CompletionCreateParamsNonStreaming)
  for (const count of [100_000, 1_000_000])
    await t.throwsAsync(wrong({ prompt: Array(count).fill(1.5) }), { instanceOf: OpenAI.BadRequestError })
  await t.throwsAsync(wrong({ prompt: ['a', 'b'], n: 5 }), { message: /at most 8 answers/ })
  t.is((await fetch(`${url}v1/embeddings`, { method: 'POST', body: '{}' })).status, 404)
  // Fields that nobody knows, and those without effect, do no harm.
  t.is((await client.chat.completions.create({ ...question, top_p: 0 })).choices.length, 1)
  const harmless = { store: true, frequency_penalty: 0, tools: [], temperature: null }
  t.is((await client.chat.completions.create({ ...question, ...harmless })).choices.length, 1)
})

test('a body may come without its length, and no method makes the server fail', async t => {
  const { url } = await servedModel(t)
  const post = (text: string) =>
    fetch(`${url}v1/completions`, { method: 'POST', body: new Blob([text]).stream(), duplex: 'half' })
  t.is((await post('{"prompt": "a", "max_tokens": 1}')).status, 200)
  t.is((await post(`{"prompt": "${'a'.repeat(5 << 20)}"}`)).status, 413)
  for (const method of ['OPTIONS', 'DELETE'])
    t.is((await fetch(`${url}v1/completions`, { method })).status, 404, method)
})

test("a conversation that the model's template refuses is a wrong request", async t => {
  const chat = jinjaChat("{{ raise_exception('Roles must alternate') }}", {})
  const { client } = await servedModel(t, {}, { chat })
  const refused = { instanceOf: OpenAI.BadRequestError, message: /Roles must alternate/ }
  await t.throwsAsync(client.chat.completions.create(question), refused)
})

test('with a key, only those who have it are answered', async t => {
  const token = 'k'.repeat(32)
  const { client } = await servedModel(t, { token })
  const refused = { instanceOf: OpenAI.AuthenticationError }
  t.like(await t.throwsAsync(client.models.list(), refused), { status: 401, type: 'invalid_request_error' })
  t.is((await client.withOptions({ apiKey: token }).models.list()).data.length, 1)
})

/** Takes its time: a client can leave long before the end. */
function slowGenerator(): TokenGenerator & { writing: number } {
  return {
    context: 1 << 20,
    isOpen: true,
    writing: 0,
    async *generate({ count }, signal): AsyncGenerator<GeneratedToken> {
      this.writing++
      try {
        for (let i = 0; i < count; i++) {
          await systemClock.sleep(1, signal)
          yield { token: 65, logProbability: 0, margin: 1, alternatives: [] }
        }
      } finally {
        this.writing--
      }
    },
    review: async () => [],
    forget() {},
    async close() {},
  }
}

test('a client that leaves ends the work on its answer, and frees its place', async t => {
  const generator = slowGenerator()
  const { client, url } = await servedModel(t, { places: 1 }, { generator })
  const long = { ...question, max_tokens: 1 << 19 }
  for await (const _ of await client.chat.completions.create({ ...long, stream: true })) break
  await until(async () => generator.writing === 0)

  const leave = new AbortController()
  const answer = client.chat.completions.create(long, { signal: leave.signal })
  answer.catch(() => {}) // it is left
  await until(async () => generator.writing === 1)
  leave.abort()
  await until(async () => generator.writing === 0)
  t.is((await client.completions.create({ model: 'tiny', prompt: 'a', max_tokens: 3 })).choices[0]?.text, 'AAA')
  const metrics = await (await fetch(`${url}metrics`)).text()
  t.regex(metrics, /requests_total\{status="499"\} 2\n/)
  t.regex(metrics, /requests_total\{status="200"\} 1\n/)
  for (const name of ['first_token', 'between_tokens'])
    for (const quantile of ['0.5', '0.95'])
      t.regex(metrics, new RegExp(`${name}_seconds{quantile="${quantile}"} [\\d.e-]+\n`))
  t.deepEqual(await (await fetch(`${url}health`)).json(), { status: 'ok' })
})

test('a service whose model has broken says that it is not healthy', async t => {
  const generator = new ScriptedGenerator(100)
  const { url } = await servedModel(t, {}, { generator })
  const health = async () => {
    const response = await fetch(`${url}health`)
    return [response.status, await response.json()]
  }
  t.deepEqual(await health(), [200, { status: 'ok' }])
  await generator.close()
  t.deepEqual(await health(), [503, { status: 'broken' }])
})

test('a full queue says when to come again', async t => {
  const generator = new ScriptedGenerator(100)
  generator.text = 'a|b'
  const { client, url } = await servedModel(t, { places: 1, waiting: 1 }, { generator })
  const ask = () => client.completions.create({ model: 'tiny', prompt: 'a' })
  const answered = [ask(), ask()]
  await until(async () => (await waitingAt(url)) === 1)
  const refused = await t.throwsAsync<InstanceType<typeof OpenAI.APIError>>(ask(), {
    instanceOf: OpenAI.RateLimitError,
  })
  t.regex(refused!.headers!.get('retry-after')!, /^\d+$/)
  t.deepEqual(await finish(generator, answered), ['ab', 'ab'])
})

test('clients behind one address take turns', async t => {
  const generator = new ScriptedGenerator(100)
  generator.text = '|'
  const { client, url } = await servedModel(t, { places: 1, waiting: 9 }, { generator })
  const answers = []
  for (const [i, prompt] of ['a1', 'a2', 'a3', 'b1'].entries()) {
    answers.push(client.completions.create({ model: 'tiny', prompt, user: prompt[0]! }))
    await until(async () => (i === 0 ? generator.prompts.length === 1 : (await waitingAt(url)) === i))
  }
  await finish(generator, answers)
  t.deepEqual(generator.prompts, ['a1', 'a2', 'b1', 'a3'])
})

async function waitingAt(url: string): Promise<number> {
  const metrics = await (await fetch(`${url}metrics`)).text()
  return Number(/murmur_serve_waiting (\d+)\n/.exec(metrics)![1])
}

/** Lets the generator go on until all are answered. */
async function finish(generator: ScriptedGenerator, answers: readonly Promise<OpenAI.Completion>[]): Promise<string[]> {
  const texts: string[] = []
  for (const answer of answers) void answer.then(({ choices }) => texts.push(choices[0]!.text))
  await until(async () => {
    generator.goOn()
    return texts.length === answers.length
  })
  return texts
}

test('a hundred clients at once each get an answer, or hear when to come again', async t => {
  const token = 'k'.repeat(32)
  const served = await servedModel(t, { places: 4, waiting: 30, host: '0.0.0.0', token })
  const client = served.client.withOptions({ apiKey: token })
  const outcomes = await Promise.all(
    Array.from({ length: 100 }, async (_, i) => {
      try {
        const { choices } = await client.chat.completions.create({ ...question, user: `client ${i}` })
        return choices[0]!.finish_reason
      } catch (error) {
        const { status } = error as InstanceType<typeof OpenAI.APIError>
        t.is(status, 429)
        return 'refused'
      }
    }),
  )
  t.true(outcomes.filter(outcome => outcome === 'length').length >= 34)
  const metrics = await (
    await fetch(new URL('/metrics', served.url), { headers: { authorization: `Bearer ${token}` } })
  ).text()
  t.regex(metrics, /murmur_serve_answering 0\n/)
  t.regex(metrics, /murmur_serve_waiting 0\n/)
})

test('a server that stops refuses what waits, finishes short answers and cuts long ones', async t => {
  const generator = slowGenerator()
  const patience = Promise.withResolvers<void>()
  const clock: Clock = {
    ...systemClock,
    sleep: (ms, signal) => (ms > 2000 ? abortable(patience.promise, signal!) : systemClock.sleep(ms, signal)),
  }
  const { client, server, url } = await servedModel(t, { places: 2 }, { generator, clock })
  const short = client.chat.completions.create({ ...question, max_tokens: 400 }) // enough until the others are there
  const parts = await client.chat.completions.create({ ...question, max_tokens: 1 << 19, stream: true })
  await until(async () => generator.writing === 2)
  const waiting = t.throwsAsync(client.chat.completions.create(question), { message: /shutting down/ })
  await until(async () => (await waitingAt(url)) === 1)
  const stopped = server.stop()
  await waiting
  t.is((await short).usage?.completion_tokens, 400)
  patience.resolve()
  const cut = await t.throwsAsync(async () => {
    for await (const _ of parts);
  })
  t.regex(cut!.message, /shutting down/)
  await stopped
  t.is(generator.writing, 0)
})
