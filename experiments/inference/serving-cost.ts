/**
 * Starts a server with OpenAI's API, and measures requests in its CPU seconds, so that other load matters little. Needs Linux.
 * `node experiments/inference/serving-cost.ts <port on loopback> <command of the server...>`
 */
import { readFileSync } from 'node:fs'
import { setTimeout } from 'node:timers/promises'
import { Watched } from '../waits/watched.ts'

const [port, ...command] = process.argv.slice(2)
const url = `http://127.0.0.1:${port}/v1`
const book = readFileSync(new URL('../../texts/moby-dick/chapter-054.txt', import.meta.url), 'utf8')
const passage = (index: number, characters: number): string => book.slice(4000 * index).slice(0, characters)
const chat = (system: string, question: string) => [
  { role: 'system', content: system },
  { role: 'user', content: question },
]

await using server = new Watched(command)
const cpuSeconds = (): number => server.cost.cpu
const model = await server.servedModel(url)

async function ask(messages: object[], tokens = 1, signal?: AbortSignal) {
  const before = cpuSeconds()
  const body = JSON.stringify({ model, messages, max_tokens: tokens, temperature: 0 })
  const headers = { 'content-type': 'application/json' }
  const response = await fetch(`${url}/chat/completions`, { method: 'POST', headers, body, signal })
  if (!response.ok) throw new Error(await response.text())
  const { usage } = (await response.json()) as { usage: { prompt_tokens: number; completion_tokens: number } }
  return { seconds: cpuSeconds() - before, ...usage }
}

const show = (name: string, value: number): void => console.log(`${name}: ${value.toFixed(2)}`)

await ask(chat('Be brief.', 'Hello'))
show('start and first answer', cpuSeconds())
show('short question', (await ask(chat('Be brief.', 'Where is my parcel?'))).seconds)
const story = await ask(chat('Be brief.', 'Write a long story about a whale.'), 48)
show('tokens a second', story.completion_tokens / story.seconds)

const routing = 'Answer with one word: billing, shipping, account or other.'
await ask(chat(routing, 'Hello'), 2)
const waits: number[] = []
for (const question of ['I paid twice.', 'My box is late.', 'Reset my login.', 'Are you open?', 'Send a receipt.']) {
  const asked = performance.now()
  await ask(chat(routing, question), 2)
  waits.push((performance.now() - asked) / 1000)
}
show('one-word answer, median in elapsed seconds', waits.toSorted((a, b) => a - b)[2]!)

const chats = [1, 2].map(index => chat(passage(0, 1200), passage(index, 600)))
const first = await ask(chats[0]!)
show(`new prompt of ${first.prompt_tokens} tokens`, first.seconds)
for (const [index, name] of [
  [0, 'turn of a lone chat'],
  [1, 'second chat'],
  [0, 'turn after the other chat'],
] as const) {
  chats[index]!.push({ role: 'assistant', content: 'I see.' }, { role: 'user', content: 'What happened next?' })
  show(name, (await ask(chats[index]!)).seconds)
}

const [left, began] = [new AbortController(), cpuSeconds()]
const long = ask(chat('Be brief.', passage(3, 3600)), 1, left.signal)
  .catch(() => {})
  .finally(() => left.abort())
while (cpuSeconds() < began + 0.4 && !left.signal.aborted) await setTimeout(20)
show('short question behind a long prompt', (await ask(chat('Be brief.', 'Where is my invoice?'))).seconds)
left.abort()
await long
const aborted = cpuSeconds()
for (let before = 0; cpuSeconds() > before + 0.02; await setTimeout(2000)) before = cpuSeconds()
show('computed after that prompt is aborted', cpuSeconds() - aborted)
