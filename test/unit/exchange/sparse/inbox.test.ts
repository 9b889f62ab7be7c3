import test from 'ava'
import { systemClock } from '../../../../src/core/time/clock.ts'
import { Inbox } from '../../../../src/exchange/sparse/inbox.ts'

test("a site's backlog has arrived only when all updates that it announced are in the model", async t => {
  const held = { count: 2 }
  const sum = { version: { base: 'base' }, count: () => held.count }
  const inbox = new Inbox({ clock: systemClock, sum } as never, () => {})
  const broken = { peer: 'b', bytesSent: 0, bytesReceived: 0, send: () => Promise.reject(new Error('broken')) }
  const request = { type: 'feed', run: 'run', base: 'base', session: 'session', published: 5 } as const
  t.false(inbox.lacksBacklogOf('b'))
  await t.throwsAsync(inbox.answerFeed(broken as never, request, new AbortController().signal))
  t.true(inbox.lacksBacklogOf('b'))
  held.count = 5
  t.false(inbox.lacksBacklogOf('b'))
})
