import test from 'ava'
import { rawBytes } from '../../../../src/core/bytes/raw-bytes.ts'
import { random } from '../../../../src/core/math/random.ts'
import { systemClock } from '../../../../src/core/time/clock.ts'
import { createArena } from '../../../../src/core/vectors/arena.ts'
import { type ParameterHost, sharedFloats } from '../../../../src/core/vectors/parameters.ts'
import { sampleOf } from '../../../../src/exchange/aggregation/value-sample.ts'
import { int8 } from '../../../../src/exchange/compression/int8.ts'
import { MeteredChannel } from '../../../../src/exchange/metered-channel.ts'
import { DecodedPair } from '../../../../src/exchange/pairing/decoded-pair.ts'
import { Int8Pair } from '../../../../src/exchange/pairing/int8-pair.ts'
import type { PairValues } from '../../../../src/exchange/pairing/pair-values.ts'
import { Swap } from '../../../../src/exchange/pairing/swap.ts'
import { shardView } from '../../../../src/exchange/pairing/view.ts'
import { FramedChannel } from '../../../../src/network/framed-channel.ts'

const never = new AbortController().signal

/** Three slices, the last one with a short block. */
const LENGTH = 70_001

interface Side {
  allocate(length: number): Float32Array<SharedArrayBuffer>
  /** Whether the parameters can be read without a copy. */
  isSteady: boolean
}

const arena = createArena()
const sides: Record<string, Side> = {
  'in SIMD, from steady parameters': { allocate: length => arena.floats(length), isSteady: true },
  'in SIMD, from a snapshot': { allocate: length => arena.floats(length), isSteady: false },
  'without SIMD': { allocate: sharedFloats, isSteady: true },
}

/** Blocks of very different sizes: one of zeros, one too small for the fast loop, and differences on both sides of the error bound. */
function drawPair(): { ours: Float32Array; theirs: Float32Array } {
  const stream = random('int8 pair')
  const sizeAt = (i: number) => ({ 3: 0, 200: 1e-30 })[i >> 8] ?? 10 ** -((i >> 8) % 5)
  const ours = Float32Array.from({ length: LENGTH }, (_, i) => sizeAt(i) * stream.normal())
  return { ours, theirs: ours.map((value, i) => value + 0.04 * sizeAt(i) * stream.normal()) }
}

function hostOf({ allocate, isSteady }: Side, ours: Float32Array): ParameterHost {
  const values = allocate(ours.length)
  values.set(ours)
  return {
    allocate,
    peek(_offset, length, read) {
      if (isSteady) read(values.subarray(0, length))
      return isSteady ? { step: 7 } : undefined
    },
    async snapshot(_offset, into) {
      into.set(values.subarray(0, into.length))
      return { step: 7 }
    },
    apply: async () => ({ step: 7 }),
  }
}

function channelWith(chunks: Uint8Array[], thread = () => 0): MeteredChannel {
  const nothing = async () => {}
  const stream = { broken: never, write: nothing, close: nothing, release: nothing, abort() {} }
  const channel = new FramedChannel('partner', 'here', { ...stream, read: async () => chunks.shift() })
  return new MeteredChannel(channel, { clock: systemClock, processorTime: () => ({ thread: thread(), process: 0 }) })
}

const viewOf = (parameters: ParameterHost, length: number) => shardView(parameters, { name: 'all', offset: 0, length })

async function swap(pair: PairValues, parameters: ParameterHost, received: Uint8Array[], length = LENGTH) {
  const channel = channelWith(received)
  const { step, chunks } = await pair.encode(viewOf(parameters, length), channel)
  const sent = Buffer.concat([...chunks])
  await pair.receive(channel, length, never)
  const { half, distance, own } = await pair.difference('partner', length)
  // Negative zeros are no other correction.
  const bits = Buffer.from(rawBytes(half.map(value => value + 0)))
  return { step, sent, bits, distance, size: own.size, sample: sampleOf(own.values) }
}

for (const [name, side] of Object.entries(sides)) {
  const setUp = (ours: Float32Array) => {
    const components = { parameters: hostOf(side, ours), clock: systemClock }
    return { ...components, pair: new Int8Pair(components, LENGTH), plain: new DecodedPair(components, LENGTH, int8) }
  }

  test(`${name}: sends and finds what a pair that decodes does, to the bit`, async t => {
    const { ours, theirs } = drawPair()
    const { parameters, pair, plain } = setUp(ours)
    for (const length of [LENGTH, 512, 5]) {
      const received = () => [...int8.encode(theirs.subarray(0, length))]
      const expected = await swap(plain, parameters, received(), length)
      const { sent, bits, ...found } = await swap(pair, parameters, received(), length)
      t.true(sent.equals(expected.sent) && bits.equals(expected.bits), `${length} values`)
      t.like(expected, found)
    }
  })

  test(`${name}: refuses values that are not finite, on either side`, async t => {
    const { ours, theirs } = drawPair()
    for (const scale of [Number.NaN, Infinity, -1]) {
      const received = Buffer.concat([...int8.encode(theirs)])
      received.writeFloatLE(scale, int8.encodedLength(256 * 150))
      const { parameters, pair } = setUp(ours)
      await t.throwsAsync(swap(pair, parameters, [received]), { code: 'VALUES_INVALID' })
    }
    const { parameters, pair } = setUp(ours.with(40_000, Number.NaN))
    await t.throwsAsync(swap(pair, parameters, [...int8.encode(theirs)]), { code: 'VALUES_INVALID' })
  })

  test(`${name}: the next pair does not change chunks that a channel still holds`, async t => {
    const { ours } = drawPair()
    const { parameters, pair } = setUp(ours)
    const encode = async (host: ParameterHost) => [...(await pair.encode(viewOf(host, LENGTH), channelWith([]))).chunks]
    const held = await encode(parameters)
    await encode(hostOf(side, ours.toReversed()))
    t.true(Buffer.concat(held).equals(Buffer.concat([...int8.encode(ours)])))
  })
}

test('encoding before the transfer and correcting after it count as processor time of the exchange', async t => {
  const { ours, theirs } = drawPair()
  const host = hostOf({ allocate: length => arena.floats(length), isSteady: true }, ours)
  let thread = 0
  const spend = (ms: number) => {
    thread += ms
  }
  const parameters: ParameterHost = {
    ...host,
    peek(...read) {
      spend(1)
      return host.peek?.(...read)
    },
  }
  const clock = { ...systemClock, turn: async () => spend(10) }
  const channel = channelWith([...int8.encode(theirs)], () => thread)
  await new Swap({ parameters, clock }, { longest: LENGTH, codec: int8 }).run(
    channel,
    viewOf(parameters, LENGTH),
    never,
  )
  t.is(channel.processorMs, 11)
})
