import { createHash } from 'node:crypto'
import test from 'ava'
import { blockFormats } from '../../../../src/compute/weights/block-formats.ts'

/** With -0 as 0, the SHA-256 of what `gguf.dequantize` of the Python package gguf 0.19.0 makes of the same bytes, its first 16 digits. */
const expected: Record<string, string> = {
  F32: '7c0f4649e5517c02',
  F16: 'b829701424ca7041',
  BF16: '08b6c722d7bc9e71',
  Q4_0: '8e2924d2cb11e995',
  Q4_1: 'f398d8391f86d356',
  Q5_0: '376e07f7c3e3cae6',
  Q5_1: '6b5d341a8dc234c3',
  Q8_0: '01a50008c3210979',
  Q2_K: '555973b93ba4da49',
  Q3_K: '58a3e94456a20537',
  IQ4_NL: 'dc187f00f5446165',
  IQ4_XS: '4d73f5460a1d766d',
  Q4_K: 'b09eb8458a62933a',
  Q5_K: 'd516e848b2b7a174',
  Q6_K: 'd7960c01c6ebfe48',
}

/** All bits occur, but no half that is infinite or no number. */
function bytesFor(count: number): Uint8Array {
  return Uint8Array.from({ length: count }, (_, i) => {
    const byte = (i * 73 + 41) & 255
    return (byte & 0x7c) === 0x7c ? byte ^ 0x40 : byte
  })
}

for (const { name, values, bytes, decode } of Object.values(blockFormats)) {
  test(`${name} is decoded as by gguf-py, bit by bit`, t => {
    const count = values > 1 ? 3 : 64
    const into = new Float32Array(count * values)
    decode!(new DataView(bytesFor(count * bytes).buffer), into)
    const digest = createHash('sha256')
      .update(new Uint8Array(into.map(value => value + 0).buffer))
      .digest('hex')
    t.is(digest.slice(0, 16), expected[name]!)
  })
}
