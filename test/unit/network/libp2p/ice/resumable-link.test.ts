import { setImmediate as turn } from 'node:timers/promises'
import test from 'ava'
import { random } from '../../../../../src/core/math/random.ts'
import { ResumableLink } from '../../../../../src/network/libp2p/ice/resumable-link.ts'
import { memoryNetwork } from '../../../../../src/network/memory.ts'

/** Two links whose channel delivers only when told to. */
async function linkedPair() {
  const network = memoryNetwork()
  const sides = ['a', 'b'].map(name => {
    const transport = network.transport(name)
    const queued: Uint8Array[] = []
    const received: number[] = []
    const link = new ResumableLink(
      {
        sendDirectly: frame => queued.push(frame),
        onPayload: payload => received.push(...payload),
        onAcknowledged() {},
      },
      { isAvailable: () => true, open: signal => transport.open(name === 'a' ? 'b' : 'a', '/detour', signal) },
    )
    return { transport, link, queued, received, sent: [] as number[] }
  })
  for (const { transport, link } of sides) {
    await transport.handle('/detour', (channel, signal) => link.serve(channel, signal))
    await transport.start()
  }
  await sides[0]!.transport.dial('/memory/b', new AbortController().signal)
  const deliver = (from: number, count = Infinity): void => {
    const to = sides[1 - from]!
    to.queued.push(...sides[from]!.queued.splice(0, count).flatMap(frame => to.link.receive(frame) ?? []))
  }
  return { sides, deliver }
}

test('payloads arrive once and in order, whenever the channel stalls and detours break', async t => {
  const { sides, deliver } = await linkedPair()
  const draw = random('stalls')
  for (let i = 0; i < 5000; i++) {
    const from = draw.integer(2)
    const { link, sent } = sides[from]!
    const action = draw.integer(20)
    if (action < 6) link.send(Uint8Array.of(sent.push((sent.length + 1) % 256)))
    else if (action < 8) link.tick()
    else if (action < 9) link.endDetour()
    else if (action < 14) await turn()
    else if (i % 200 < 100) deliver(from, draw.integer(30))
  }
  // The channel stays stalled.
  for (const { link } of [...sides, ...sides]) link.tick()
  for (let i = 0; i < 1000; i++) await turn()
  for (const from of [0, 1]) t.deepEqual(sides[1 - from]!.received, sides[from]!.sent)
  for (const from of [0, 1, 0]) deliver(from)
  t.false(sides.some(({ link }) => link.isDetoured))
})

test('malformed frames are refused, and what is kept for sending again is bounded', async t => {
  const { link } = (await linkedPair()).sides[0]!
  for (const hex of ['', '00', '020000000000000000', '017ff8000000000000', '014000000000000000']) {
    t.throws(() => link.receive(Buffer.from(hex, 'hex')), { message: /^The peer/ })
  }
  for (let i = 0; i < 64; i++) link.send(new Uint8Array(32 * 1024))
  t.false(link.hasRoom)
})
