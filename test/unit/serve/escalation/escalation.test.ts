import test, { type ExecutionContext } from 'ava'
import type OpenAI from 'openai'
import { PersonalData } from '../../../../src/compute/data/personal/personal-data.ts'
import { MurmurError } from '../../../../src/core/errors.ts'
import type { EscalationMode } from '../../../../src/serve/escalation/escalation.ts'
import type { Origin } from '../../../../src/serve/escalation/origin.ts'
import { Sureness } from '../../../../src/serve/escalation/sureness.ts'
import { ScriptedGenerator } from '../../../support/scripted-generator.ts'
import { ScriptedLargerModels } from '../../../support/scripted-larger-models.ts'
import { servedModel } from '../../../support/served-model.ts'

/** A guess, after a `~` in a scripted text, has a confidence of 0.2, and everything else one of 0.9. */
const curve = { margins: [0, 1], agreement: [0.2, 0.9], least: [0, 0.5, 1] }

/** A question with a `{` is unlike what the local model learned from. */
const strangeness = (question: string) => Number(question.includes('{'))

async function escalating(
  t: ExecutionContext,
  {
    home = 64,
    away = 1000,
    mode = 'auto' as EscalationMode,
    personalData = undefined as PersonalData | undefined,
  } = {},
) {
  const own = new ScriptedGenerator(home)
  const larger = new ScriptedLargerModels(away)
  const escalation = { larger, mode, sureness: new Sureness(curve, 0.5, strangeness), personalData }
  const { client, url } = await servedModel(t, {}, { generator: own, escalation })
  const ask = async (
    fields: { prompt?: string; escalate?: EscalationMode; max_tokens?: number; stop?: string } = {},
  ) => {
    const question = { model: 'tiny', prompt: 'q', max_tokens: 30, ...fields }
    const { choices } = await client.completions.create(question)
    return answerOf(choices[0]!)
  }
  return { own, larger, client, url, ask }
}

function answerOf(choice: OpenAI.CompletionChoice): { text: string; reason: string; murmur: Origin } {
  const { murmur, text, finish_reason: reason } = choice as OpenAI.CompletionChoice & { murmur: Origin }
  return { text, reason, murmur }
}

test('the local model writes until it guesses, and a larger one writes on', async t => {
  const { own, larger, ask } = await escalating(t)
  own.text = 'I am sure'
  t.deepEqual(await ask(), {
    text: 'I am sure',
    reason: 'stop',
    murmur: { answered_by: 'tiny', escalated: false, confidence: 0.9 },
  })
  own.text = 'It is ~five'
  larger.writer.text = 'six'
  t.deepEqual(await ask(), {
    text: 'It is six',
    reason: 'stop',
    murmur: { answered_by: 'large', peer: '12D3', escalated: true, reason: 'confidence', confidence: 0.2 },
  })
  t.deepEqual(larger.writer.prompts, ['qIt is '])
  const never = await ask({ escalate: 'never' })
  t.is(never.text, 'It is five')
  const always = await ask({ escalate: 'always' })
  t.like(always, { text: 'six', murmur: { answered_by: 'large', reason: 'asked' } })
})

test('a question unlike what the local model learned from goes to a larger one at once', async t => {
  const { own, larger, ask } = await escalating(t)
  own.text = 'Sure'
  larger.writer.text = 'six'
  const murmur = { answered_by: 'large', peer: '12D3', escalated: true, reason: 'question' }
  t.deepEqual(await ask({ prompt: '{}' }), { text: 'six', reason: 'stop', murmur })
  t.deepEqual(own.prompts, [])
  t.like(await ask({ prompt: '{}', escalate: 'never' }), { text: 'Sure' })
})

test('a strange question stays here if no larger model is known, or none has as much room', async t => {
  const unknown = await escalating(t, { away: 0 })
  unknown.own.text = 'Sure'
  unknown.larger.failure = new MurmurError({ code: 'PEER_UNREACHABLE', message: 'No larger model is known' })
  t.like(await unknown.ask({ prompt: '{}' }), { text: 'Sure', murmur: { unavailable: 'No larger model is known' } })
  const short = await escalating(t, { away: 20 })
  short.own.text = 'Sure'
  t.like(await short.ask({ prompt: '{}' }), { text: 'Sure', murmur: { escalated: false, unavailable: undefined } })
})

test('without a larger model the local one answers alone, and says why', async t => {
  const { own, larger, ask } = await escalating(t)
  own.text = 'It is ~five or ~so'
  larger.failure = new MurmurError({ code: 'PEER_UNREACHABLE', message: 'No larger model is known' })
  const murmur = { answered_by: 'tiny', escalated: false, unavailable: 'No larger model is known' }
  t.like(await ask(), { text: 'It is five or so', murmur: { ...murmur, reason: 'confidence' } })
  t.like(await ask({ escalate: 'always' }), { text: 'It is five or so', murmur: { ...murmur, reason: 'asked' } })
  t.like(await ask({ escalate: 'confirm' }), { text: 'It is five or so', murmur: { ...murmur, reason: 'asked' } })
})

test('when the larger model breaks, the local one writes on from there', async t => {
  const { own, larger, ask } = await escalating(t)
  own.text = '~x'
  larger.writer.text = 'six!'
  t.like(await ask(), { text: 'sixx', murmur: { answered_by: 'tiny', escalated: true, reason: 'confidence' } })
  t.is(own.prompts.at(-1), 'qsix')
})

test('a prompt beyond the own context goes to a larger one, and an answer that outgrows it does too', async t => {
  const { own, larger, ask, client } = await escalating(t, { home: 20, away: 100 })
  larger.writer.text = 'Long.'
  const prompt = 'p'.repeat(30)
  t.like(await ask({ prompt }), { text: 'Long.', murmur: { reason: 'context', escalated: true } })
  own.text = 'a'.repeat(50)
  t.like(await ask(), { text: `${'a'.repeat(19)}Long.`, reason: 'stop', murmur: { reason: 'context' } })
  larger.failure = new MurmurError({ code: 'PEER_UNREACHABLE', message: 'No larger model is known' })
  t.like(await ask(), { text: 'a'.repeat(19), reason: 'length', murmur: { reason: 'context', escalated: false } })
  await t.throwsAsync(client.completions.create({ model: 'tiny', prompt }), {
    message: /503 Only a larger model can continue 30 tokens.*: No larger model is known/,
  })
  await t.throwsAsync(ask({ prompt: 'p'.repeat(100) }), { message: /100 tokens.* 99 tokens, as no reachable model/ })
  await t.throwsAsync(ask({ prompt, escalate: 'never' }), { message: /30 tokens.* 19 tokens, as the model's context/ })
})

test('no half of personal data leaves, wherever a larger model has to write on', async t => {
  const { own, larger, ask } = await escalating(t, { home: 40, personalData: new PersonalData(['Ann Lee']) })
  own.text = 'ANN L~ee~?'
  larger.writer.text = '.'
  t.like(await ask({ prompt: 'Ann Lee, ' }), { text: 'ANN Lee.', murmur: { reason: 'confidence' } })
  t.is(larger.writer.prompts.at(-1), '[name-1], [name-2]')

  own.text = 'ann@example.org'
  larger.writer.text = '[mail-1].'
  const prompt = 'My address is ann@example.org, '
  t.like(await ask({ prompt }), { text: 'ann@example.org.', murmur: { reason: 'context' } })
  t.is(larger.writer.prompts.at(-1), 'My address is [mail-1], ')
})

test('a larger model corrects an answer as far as it has room', async t => {
  const { own, larger, ask } = await escalating(t, { home: 64, away: 12, mode: 'confirm' })
  own.text = 'No'
  larger.writer.text = 'Yes, of course'
  t.like(await ask(), { text: 'YYes, of co', reason: 'length', murmur: { confirmed: false } })
})

test('a correction ends before the first stop string, and says why it ended', async t => {
  const { own, larger, ask } = await escalating(t, { mode: 'confirm' })
  own.text = 'five\n'
  larger.writer.text = 'ix\n|' // it would wait at the end
  t.like(await ask({ stop: '\n' }), { text: 'iix', reason: 'stop', murmur: { confirmed: false } })
  larger.writer.text = 'ix and so on'
  t.like(await ask({ stop: '\n', max_tokens: 5 }), { text: 'iix a', reason: 'length' })
})

test('the local model answers at once, and a larger one confirms or corrects it', async t => {
  const { own, larger, client, url, ask } = await escalating(t, { mode: 'confirm' })
  own.text = 'It is ~six'
  larger.writer.text = 'It is six'
  const confirmed = { answered_by: 'tiny', escalated: false, reason: 'asked', confirmed: true, checked_by: 'large' }
  t.like(await ask(), { text: 'It is six', murmur: confirmed })

  own.text = 'It is ~five, I think'
  const corrected = { ...confirmed, answered_by: 'large', escalated: true, confirmed: false }
  t.like((await ask()).murmur, corrected)
  const parts = []
  for await (const part of await client.completions.create({ model: 'tiny', prompt: 'q', stream: true }))
    parts.push(answerOf(part.choices[0]!))
  t.is(parts.map(({ text }) => text).join(''), 'It is five, I th')
  t.like(parts.at(-1)!.murmur, { ...corrected, correction: 'It is sIt is six' })

  const whole = client.chat.completions.stream({
    model: 'tiny',
    messages: [{ role: 'user', content: 'q' }],
    max_tokens: 16,
  })
  const [choice] = (await whole.finalChatCompletion()).choices
  t.is(choice!.message.content, 'It is five, I th')
  t.like((choice as unknown as { murmur: Origin }).murmur, corrected, "OpenAI's client keeps it")

  const metrics = await (await fetch(`${url}metrics`)).text()
  t.regex(metrics, /escalations_total\{reason="asked",outcome="confirmed"\} 1\n/)
  t.regex(metrics, /escalations_total\{reason="asked",outcome="corrected"\} 3\n/)
  t.regex(metrics, /confidence_bucket\{le="0.2"\} 4\n/)
})
