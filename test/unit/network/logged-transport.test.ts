// Own process: the debug log is global.

import { format } from 'node:util'
import test from 'ava'
import { discard, openDebugLog } from '../../../src/core/debug-log.ts'
import { systemClock } from '../../../src/core/time/clock.ts'
import { withDebugLog } from '../../../src/network/logged-transport.ts'
import { statusTopic } from '../../../src/network/membership/membership.ts'
import { memoryNetwork } from '../../../src/network/memory.ts'
import { request } from '../../../src/network/request.ts'
import type { Channel } from '../../../src/network/transport.ts'
import { logState } from '../../../src/peer/training/recording/open-records.ts'
import { fetchFile, serveFile } from '../../../src/peer/transfer/file-protocol.ts'
import { askResult } from '../../../src/peer/transfer/result-protocol.ts'

const never = new AbortController().signal
const SECRET = 'Jane Doe has measles'

function capture(enabled: boolean): string[] {
  const lines: string[] = []
  openDebugLog(area => Object.assign((...given: unknown[]) => lines.push(`${area} ${format(...given)}`), { enabled }))
  return lines
}

test.serial('while the log is off, the transport is not wrapped and nothing is written', t => {
  const lines = capture(false)
  const transport = memoryNetwork().transport('a')
  t.is(withDebugLog(transport, systemClock), transport)
  discard('a task')(new Error())
  logState({ type: 'state', state: 'training' })
  t.deepEqual(lines, [])
})

test.serial('requests, bytes, states and discarded errors are logged without any text that they hold', async t => {
  const lines = capture(true)
  const network = memoryNetwork()
  const [a, b] = [withDebugLog(network.transport('a'), systemClock), network.transport('b')]
  await Promise.all([a.start(), b.start()])
  await a.dial(b.addresses()[0]!, never)
  const text = new TextEncoder().encode(SECRET)
  await b.handle('/own/echo', async channel => channel.send(await channel.receive(never), never))
  const echo = (channel: Channel) => channel.send(text, never).then(() => channel.receive(never))
  t.deepEqual(await request(a.open('b', '/own/echo', never), echo), text)
  await serveFile({ transport: b, clock: systemClock }, 'result', text)
  await askResult({ transport: a, clock: systemClock }, 'b', never) // JSON.parse quotes its input
  await t.throwsAsync(fetchFile({ transport: a, clock: systemClock }, 'b', 'tokenizer', never))
  await t.throwsAsync(a.dial(`/nowhere#${SECRET}`, never))
  await a.publish(statusTopic(SECRET), text)
  discard('reading')(Object.assign(new Error('\n    at /home/Jane.txt:1:1'), { code: SECRET }))
  discard('stopping')(SECRET)
  logState({ type: 'state', state: 'fetching', detail: SECRET })
  logState({ type: 'warning', reason: 'site-away', message: SECRET })
  logState({ type: 'waiting', wait: { reason: 'away', sites: [{ peer: 'b', name: SECRET }], waitedMs: 0 } })
  await Promise.all([a.stop(), b.stop()])

  const log = lines.join('\n')
  t.notRegex(log, /Jane|stopping/)
  for (const expected of [
    /request #1 .own.echo to b begins/,
    /request #1 .* ends: ok, \d+ ms, sent 21 B, received 21 B/,
    /request #3 tokenizer to b ends: PROTOCOL_MISMATCH/,
    /discarded asking for a result: SyntaxError at result-protocol.ts:\d+/,
    /connection dialling an address: [A-Z_]+/,
    /traffic result: sent 0 B, received 33 B/,
    /traffic status topic: sent 20 B/,
    /state waiting {"reason":"away","sites":\["b"\]}/,
  ])
    t.regex(log, expected)
})
