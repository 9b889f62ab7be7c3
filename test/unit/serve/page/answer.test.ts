import test from 'ava'
import { Refused } from '../../../../src/browser/chat/answering-model.ts'
import { problemOf } from '../../../../src/browser/chat/problem.ts'
import { TypingSpeed } from '../../../../src/browser/chat/typing-speed.ts'
import { eventData } from '../../../../src/serve/page/event-data.ts'

test('events are read wherever the network cut them, also within a character', async t => {
  const bytes = new TextEncoder().encode('data: {"text":"für"}\n\n: here\n\ndata: [DONE]\n\n')
  for (const size of [1, 2, 7, bytes.length]) {
    const parts = Array.from({ length: Math.ceil(bytes.length / size) }, (_, i) =>
      bytes.slice(i * size, (i + 1) * size),
    )
    const read: string[] = []
    for await (const data of eventData(ReadableStream.from(parts))) read.push(data)
    t.deepEqual(read, ['{"text":"für"}', '[DONE]'])
  }
})

test('the speed is that of the tokens after the first', t => {
  let now = 1000
  const pace = new TypingSpeed(() => now)
  for (const after of [300, 50, 50]) {
    now += after
    pace.add('ab')
  }
  const figures = { tokens: 3, characters: 6, firstMs: 300, tokensPerSecond: 20, ending: 'complete' }
  t.deepEqual(pace.figures('complete'), figures as ReturnType<TypingSpeed['figures']>)
  t.is(pace.figures('complete', 5).tokensPerSecond, 40, 'as the server counts them')
  t.is(new TypingSpeed(() => 0).figures('stopped').tokensPerSecond, undefined, 'stopped before the first')
})

test('every problem has a line and a way on', t => {
  const busy = new Refused(429, { message: 'full', code: 'rate_limit_exceeded' }, 12)
  t.deepEqual(problemOf(busy, 'edit'), { text: 'Too many requests are waiting. Try again in 12 s.', way: 'again' })
  const long = new Refused(400, { message: '9 tokens, at most 8', code: 'context_length_exceeded' })
  t.deepEqual(problemOf(long, 'edit'), { text: '9 tokens, at most 8', way: 'edit' })
  t.is(problemOf(new Refused(401, { message: '' }), 'edit').way, 'give-key')
  t.is(problemOf(new Refused(500, { message: 'broken' }), 'edit').text, 'broken')
  t.regex(problemOf(new TypeError('Failed to fetch'), 'edit').text, /^The server does not answer/)
})
