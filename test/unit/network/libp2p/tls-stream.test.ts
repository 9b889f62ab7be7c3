import { Duplex } from 'node:stream'
import { setImmediate as turn } from 'node:timers/promises'
import type { TLSSocket } from 'node:tls'
import test from 'ava'
import { TlsStream } from '../../../../src/network/libp2p/tls-stream.ts'

test('a write lasts until nearly all of it has left: a stream that is released then has only seconds', async t => {
  const taken: (() => void)[] = []
  const socket = new Duplex({ read() {}, write: (_chunk, _encoding, done) => void taken.push(done) })
  const stream = new TlsStream('far', socket as TLSSocket, () => {})
  let isOver = false
  const chunks = Array.from({ length: 3 }, () => new Uint8Array(100_000))
  const written = stream.write(chunks, new AbortController().signal).then(() => {
    isOver = true
  })
  for (let frames = 0; frames < 2; frames++) {
    for (let i = 0; i < 10; i++) await turn()
    t.false(isOver)
    taken.shift()!()
  }
  await written
})

test('a chunk may change as soon as it is taken, however long the socket holds its frames', async t => {
  const frames: Buffer[] = []
  const socket = new Duplex({
    read() {},
    write(frame: Buffer, _encoding, done) {
      void turn().then(() => frames.push(Buffer.from(frame.subarray(8))) && done())
    },
  })
  const stream = new TlsStream('far', socket as TLSSocket, () => {})
  const chunk = new Uint8Array(new SharedArrayBuffer(50_000))
  const numbers = Array.from({ length: 40 }, (_, i) => i)
  await stream.write(
    numbers.values().map(i => chunk.fill(i)),
    new AbortController().signal,
  )
  await stream.close()
  t.true(Buffer.concat(frames).equals(Buffer.concat(numbers.map(i => Buffer.alloc(chunk.length, i)))))
})
