import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { text } from 'node:stream/consumers'
import test from 'ava'
import { MurmurError } from '../../../../src/core/errors.ts'
import { Frames } from '../../../../src/core/frames/frames.ts'
import { clientMessageSchema } from '../../../../src/tasks/bridge/protocol.ts'

/** As docs/reference/external-trainers.md describes it. */
const frame = (json: string, values: number[] = []) =>
  Buffer.concat([
    Buffer.from(Uint32Array.of(json.length, 4 * values.length).buffer),
    Buffer.from(json),
    Buffer.from(Float32Array.from(values).buffer),
  ])

function byteByByte(bytes: Buffer) {
  const stream = new PassThrough({ objectMode: true })
  for (const byte of bytes) stream.write(Buffer.of(byte))
  const ended = () => new MurmurError({ code: 'TRAINER_FAILED', message: 'It has ended' })
  return new Frames({ name: 'It', output: stream.end(), chunks: stream[Symbol.asyncIterator](), ended })
}

test('a frame may arrive in any pieces, and null stands for NaN', async t => {
  const values = new Float32Array(2)
  const frames = byteByByte(frame('{"type":"reply","id":3,"loss":null}', [1.5, -2]))
  t.deepEqual(await frames.receive(clientMessageSchema, () => [values]), { type: 'reply', id: 3, loss: Number.NaN })
  t.deepEqual([...values], [1.5, -2])
})

for (const [bytes, message] of [
  [Buffer.alloc(8, 255), /4294967295 bytes of JSON/],
  [frame('{'), /not JSON/],
  [frame('{"type":"dance"}'), /invalid message/],
  [frame('{"type":"stop"}', [1]), /4 bytes of payload instead of 0/],
  [frame('{"type":"stop","shared":4}'), /not its to use/],
  [frame('{"type":"stop"}').subarray(0, -1), /has ended/],
] as const) {
  test(`a broken frame is named: ${message.source}`, async t => {
    await t.throwsAsync(byteByByte(bytes).receive(clientMessageSchema), { message })
  })
}

test('a client of another version is told both versions', async t => {
  const child = spawn(process.execPath, [join(import.meta.dirname, '../../../../bin/murmur.js'), 'bridge'])
  child.stdin.write(frame('{"type":"hello","version":1}'))
  const [stderr, [code]] = await Promise.all([text(child.stderr), once(child, 'exit')])
  t.regex(stderr, /speaks version 1 .* version 2/)
  t.is(code, 24)
})
