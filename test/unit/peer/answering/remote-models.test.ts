import { setImmediate as nextTurn } from 'node:timers/promises'
import test from 'ava'
import type { LargerModels, RemoteToken } from '../../../../src/compute/generate/larger-models.ts'
import type { MurmurError } from '../../../../src/core/errors.ts'
import type { Clock } from '../../../../src/core/time/clock.ts'
import { abortable, withDeadline } from '../../../../src/core/time/deadline.ts'
import { sendMessage } from '../../../../src/network/messages.ts'
import type { Channel } from '../../../../src/network/transport.ts'
import { serveOffer } from '../../../../src/peer/answering/offer.ts'
import { ANSWER_PROTOCOL } from '../../../../src/peer/answering/question.ts'
import {
  answeringMesh,
  continuation,
  countingModel,
  guestPlaces,
  type HostInit,
  nextToken,
  TOKENS,
} from '../../../support/answering-mesh.ts'
import { virtualClock } from '../../../support/virtual-clock.ts'

const { signal } = new AbortController()
const prompt = [1, 2, 3]
const question = { prompt, count: 20, seed: 5, temperature: 0 }

async function answer(larger: LargerModels, init = question, until = signal): Promise<RemoteToken[]> {
  const tokens = []
  for await (const token of larger.generate(init, until)) tokens.push(token)
  return tokens
}

const values = (tokens: readonly RemoteToken[]): number[] => tokens.map(({ token }) => token)

test('a larger model on another peer continues tokens and reviews them, and both peers record it', async t => {
  const { larger, asked, answered } = await answeringMesh(t, virtualClock(), { host: {} })
  t.is(larger.context, 100)
  const tokens = await answer(larger)
  t.deepEqual(values(tokens), continuation(prompt, 20))
  t.deepEqual(tokens[0]!.by, { peer: 'host', model: 'model of host' })
  t.is(tokens[0]!.margin, 1)
  const { by, tokens: reviewed } = await larger.review(prompt, 1, signal)
  t.is(by.peer, 'host')
  t.deepEqual(
    reviewed.map(({ best }) => best),
    [nextToken([1]), nextToken([1, 2])],
  )
  const records = [
    { asked: 3, answered: 20, outcome: 'ok', model: 'model of host' },
    { asked: 3, answered: 2, outcome: 'ok', model: 'model of host' },
  ]
  t.like(asked, records)
  t.like(answered, records)
  t.is(answered[0]!.partner, 'asker')
})

test('models that are no larger, or read other tokens, are not asked; nor is one for more than its context', async t => {
  const hosts = { small: { parameters: 10 }, other: { foreign: true } }
  const { larger } = await answeringMesh(t, virtualClock(), hosts)
  t.is(larger.context, 0)
  await t.throwsAsync(answer(larger), { code: 'PEER_UNREACHABLE' })
  const { larger: short } = await answeringMesh(t, virtualClock(), { host: {} })
  await t.throwsAsync(answer(short, { ...question, count: 98 }), {
    code: 'PEER_UNREACHABLE',
    message: /context of 101/,
  })
})

test('of very many peers, those without room are asked once others have left', async t => {
  const hosts = Object.fromEntries(Array.from({ length: 64 }, (_, i) => [`host${i}`, {}]))
  const clock = virtualClock()
  const { network, nearby } = await answeringMesh(t, clock, hosts)
  const late = network.transport('late')
  await late.start()
  t.teardown(() => late.stop())
  await serveOffer({ transport: late, clock }, () => ({
    ...{ model: 'late', parameters: 1000, context: 100, tokens: TOKENS, free: 1 },
  }))
  await late.dial('/memory/asker', signal)
  await nextTurn()
  t.is(nearby.all().length, 64)
  network.kill('host0')
  while (!nearby.all().some(({ peer }) => peer === 'late')) await nextTurn()
  t.is(nearby.all().length, 64)
})

test('the nearest peer is asked first, until another one turns out to answer sooner', async t => {
  const clock = virtualClock()
  const slow = countingModel((_, until) => clock.sleep(500, until))
  const hosts = { near: { roundTripMs: 5, model: slow }, far: { roundTripMs: 80 }, full: { places: guestPlaces(0) } }
  const { larger, asked } = await answeringMesh(t, clock, hosts)
  for (let i = 0; i < 3; i++) await Promise.all([answer(larger), clock.advance(20_000)])
  t.deepEqual(
    asked.map(({ partner }) => partner),
    ['near', 'far', 'far'],
  )
})

test('a peer that dies in mid-answer is replaced by another one, which continues from the tokens so far', async t => {
  const mesh = await answeringMesh(t, virtualClock(), {
    one: { model: mortal('one') },
    other: { model: mortal('other') },
  })
  let killed: string | undefined
  function mortal(id: string) {
    return countingModel(async tokens => {
      if (killed !== undefined || tokens.length < 13) return
      killed = id
      mesh.network.kill(id)
    })
  }
  const tokens = await answer(mesh.larger)
  t.deepEqual(values(tokens), continuation(prompt, 20))
  t.is(tokens[0]!.by.peer, killed!)
  t.is(tokens.at(-1)!.by.peer, killed === 'one' ? 'other' : 'one')
  t.deepEqual(
    mesh.asked.map(({ outcome }) => outcome),
    ['broken', 'ok'],
  )
})

test('a peer that failed lately is asked only where another one fails', async t => {
  let faulty = 'one'
  const model = (id: string) =>
    countingModel(async tokens => {
      if (faulty === id && tokens.length === 13) throw new Error('failed')
    })
  const places = guestPlaces(0) // offered, so that the other goes first
  const hosts = { one: { model: model('one') }, other: { model: model('other'), places } }
  const { larger, asked } = await answeringMesh(t, virtualClock(), hosts)
  places.free = 1
  t.deepEqual(values(await answer(larger)), continuation(prompt, 20))
  faulty = 'other'
  t.deepEqual(values(await answer(larger)), continuation(prompt, 20))
  t.deepEqual(
    asked.map(({ partner, outcome }) => `${partner} ${outcome}`),
    ['one broken', 'other ok', 'other broken', 'one ok'],
  )
})

test('an answer that nobody can continue ends with the failure', async t => {
  const mesh = await answeringMesh(t, virtualClock(), {
    host: { model: countingModel(async tokens => void (tokens.length === 13 && mesh.network.kill('host'))) },
  })
  const tokens: RemoteToken[] = []
  const reading = async () => {
    for await (const token of mesh.larger.generate(question, signal)) tokens.push(token)
  }
  await t.throwsAsync(reading(), { code: 'CHANNEL_BROKEN' })
  t.deepEqual(values(tokens), continuation(prompt, 20).slice(0, tokens.length))
  await t.throwsAsync(answer(mesh.larger), { code: 'PEER_UNREACHABLE' })
})

test('a busy peer says when there is room, and is asked again then', async t => {
  const clock = virtualClock()
  const places = guestPlaces(0)
  const { larger, answered } = await answeringMesh(t, clock, { host: { places } })
  const refusal = await t.throwsAsync<MurmurError>(answer(larger), { code: 'BUSY' })
  t.is(refusal?.details.retryAfter, 3)
  places.free = 1
  await t.throwsAsync(answer(larger), { code: 'BUSY', message: /again in 3 s/ })
  await clock.advance(3000)
  t.is((await answer(larger)).length, 20)
  t.is(answered.length, 1)
})

test('an asker that leaves frees its place at once', async t => {
  const places = guestPlaces(1)
  const waiting = Promise.withResolvers<void>()
  const model = countingModel(async (tokens, over) => {
    if (tokens.length < 5) return
    waiting.resolve()
    await abortable(new Promise(() => {}), over)
  })
  const { larger, asked, answered } = await answeringMesh(t, virtualClock(), { host: { model, places } })
  const leaving = new AbortController()
  const left = answer(larger, question, leaving.signal)
  await waiting.promise
  t.is(places.free, 0)
  leaving.abort(new Error('left'))
  await t.throwsAsync(left, { message: 'left' })
  for (let turn = 0; turn < 1000 && places.free === 0; turn++) await nextTurn()
  t.is(places.free, 1)
  t.deepEqual([asked[0]?.outcome, answered[0]?.outcome], ['cancelled', 'cancelled'])
})

/** A host that offers a model and answers questions in its own way. */
const liar = (answer: (channel: Channel, signal: AbortSignal) => Promise<void>, clock: Clock): HostInit => ({
  async start(transport) {
    const offer = { model: 'liar', parameters: 1e9, context: 100, tokens: TOKENS, free: 9 }
    await serveOffer({ transport, clock }, () => offer)
    await transport.handle(ANSWER_PROTOCOL.id, answer)
  },
})

const generated = (token: number, rest: object = {}) => ({
  type: 'generated',
  tokens: [{ token, logProbability: -1, margin: 1, alternatives: [], ...rest }],
})

const nonsense: Record<string, object> = {
  'a token out of the vocabulary': generated(1000),
  'a probability that is no number': generated(1, { logProbability: Number.NaN }),
  'more tokens than asked for': { type: 'generated', tokens: Array(21).fill(generated(1).tokens[0]) },
  'something else': { type: 'reviewed', tokens: [] },
}

for (const [what, message] of Object.entries(nonsense)) {
  test(`a peer that sends ${what} is left, and avoided for a while`, async t => {
    const clock = virtualClock()
    const send = (channel: Channel, until: AbortSignal) => sendMessage(channel, message, until)
    const { larger, asked } = await answeringMesh(t, clock, { host: liar(send, clock) })
    await t.throwsAsync(answer(larger), { code: 'MESSAGE_INVALID' })
    await t.throwsAsync(answer(larger), { code: 'PEER_UNREACHABLE', message: /failed recently/ })
    t.is(asked.length, 1)
    await clock.advance(5000)
    await t.throwsAsync(answer(larger), { code: 'MESSAGE_INVALID' })
  })
}

test('a review of too few tokens is none', async t => {
  const clock = virtualClock()
  const end = (channel: Channel, until: AbortSignal) => sendMessage(channel, { type: 'end' }, until)
  const { larger } = await answeringMesh(t, clock, { host: liar(end, clock) })
  await t.throwsAsync(larger.review(prompt, 1, signal), { code: 'MESSAGE_INVALID', message: /2 tokens, got 0/ })
})

/** Says that it computes, and never has a token. */
const idle =
  (clock: Clock) =>
  async (channel: Channel, until: AbortSignal): Promise<void> => {
    for (;;) {
      await sendMessage(channel, { type: 'generated', tokens: [] }, until)
      await clock.sleep(1000, until)
    }
  }

test('a peer that exhausts the patience of an asker is not the first again', async t => {
  const clock = virtualClock()
  const hosts = { idle: { ...liar(idle(clock), clock), roundTripMs: 1 }, good: { roundTripMs: 80 } }
  const { larger, asked } = await answeringMesh(t, clock, hosts)
  const asking = withDeadline(clock, 5000, 'a larger model', undefined, until => answer(larger, question, until))
  await Promise.all([t.throwsAsync(asking, { code: 'TIMED_OUT' }), clock.advance(6000)])
  t.is((await answer(larger)).length, 20)
  t.deepEqual(
    asked.map(({ partner, outcome }) => `${partner} ${outcome}`),
    ['idle timed-out', 'good ok'],
  )
})

test('a peer that falls silent is left after some seconds, and one that only claims to compute later', async t => {
  const clock = virtualClock()
  const silent = (_: Channel, until: AbortSignal) => abortable(new Promise<void>(() => {}), until)
  for (const [host, seconds] of [
    [silent, 8],
    [idle(clock), 28],
  ] as const) {
    const { larger } = await answeringMesh(t, clock, { host: liar(host, clock) })
    const begun = clock.now()
    const asking = answer(larger).finally(() => t.is(Math.round((clock.now() - begun) / 1000), seconds))
    await Promise.all([t.throwsAsync(asking, { code: 'TIMED_OUT' }), clock.advance(60_000)])
  }
})
